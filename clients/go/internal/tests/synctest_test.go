package tests

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast.example/holdfast"
	"holdfast.example/holdfast/holdfasttest"
)

func TestStandInWaitsAndLosesOnFakeTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := holdfasttest.NewCluster()
		defer cluster.Close()
		held, start := cluster.Hold("db", "another machine"), time.Now()
		is(t, errorOf(cluster.Client().Lock(t.Context(), "db", holdfast.Wait(2*time.Minute))), holdfast.ErrWaitTimeout)
		same(t, time.Since(start).Round(time.Second), 2*time.Minute)
		ok(t, held.Err())
		cluster.SetReachable(false)
		time.Sleep(30 * time.Second)
		is(t, held.Err(), holdfast.ErrLost)
	})
}

func TestFiveTickersRunAStrictJobOnceInEachInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := holdfasttest.NewCluster()
		defer cluster.Close()
		cluster.FollowClock()
		locks, runs := cluster.Client(), map[string]int{}
		count := func(_ context.Context, held *holdfast.Held) error {
			runs[held.Name()]++
			return nil
		}
		for range 5 * 10 {
			must(locks.Once(t.Context(), "tolerant", 2*time.Second, count))
			must(locks.Once(t.Context(), "strict", 2*time.Second, count, holdfast.Strict()))
			time.Sleep(2 * time.Second / 5)
		}
		same(t, runs, map[string]int{"tolerant": 13, "strict": 10})
	})
}

func TestStandInDismissesACallThatAnOutageDelayedPastItsPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := holdfasttest.NewCluster()
		defer cluster.Close()
		cluster.FollowClock()
		locks, every := cluster.Client(holdfast.WithTimeout(time.Minute)), holdfast.Every(4*time.Second)
		ok(t, must(locks.Lock(t.Context(), "job", every)).Complete(t.Context()))
		cluster.SetReachable(false)
		time.AfterFunc(10*time.Second, func() { cluster.SetReachable(true) })
		same(t, as[*holdfast.AlreadyDoneError](t, errorOf(locks.Lock(t.Context(), "job", every))).NextIn, "0s")
		ok(t, errorOf(locks.Lock(t.Context(), "job", every)))
	})
}

func TestStandInKeepsItsQueueInAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := holdfasttest.NewCluster()
		defer cluster.Close()
		locks := cluster.Client(holdfast.WithTimeout(time.Minute))
		cluster.Hold("db", "another machine", hour)
		events := must(locks.Watch(t.Context(), "db"))
		for _, owner := range []string{"first", "second"} {
			later(func() (*holdfast.Held, error) { return locks.Lock(t.Context(), "db", holdfast.Owner(owner)) })
			same(t, must(events.Next()).Owner, owner)
			time.Sleep(11 * time.Second)
		}
		cluster.SetReachable(false)
		time.Sleep(15 * time.Second)
		cluster.SetReachable(true)
		time.Sleep(5 * time.Second)
		cluster.Lose("db")
		same(t, []string{must(events.Next()).Kind, must(events.Next()).Owner}, "[forced first]")
	})
}

func TestWatchersAndObserversOutlastAnOutageOfSixTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := holdfasttest.NewCluster()
		defer cluster.Close()
		locks := cluster.Client(holdfast.WithTimeout(10 * time.Second))
		outage := func(d time.Duration) {
			cluster.SetReachable(false)
			time.AfterFunc(d, func() { cluster.SetReachable(true) })
		}
		events := must(locks.Watch(t.Context(), "db"))
		leaders, stop := iter.Pull2(locks.Observe(t.Context(), "db"))
		defer stop()
		nextLeader := func() (holdfast.Leader, error) {
			leader, err, _ := leaders()
			return leader, err
		}
		same(t, must(nextLeader()).Fence, 0)

		event, leader := later(events.Next), later(nextLeader)
		outage(55 * time.Second)
		time.Sleep(56 * time.Second)
		held := cluster.Hold("db", "a")
		same(t, []string{must(event()).Owner, must(leader()).Owner}, "[a a]")

		event, leader = later(events.Next), later(nextLeader)
		start := time.Now()
		outage(time.Hour)
		is(t, errorOf(event()), holdfast.ErrUnreachable)
		is(t, errorOf(leader()), holdfast.ErrUnreachable)
		same(t, time.Since(start).Round(time.Second), time.Minute)
		is(t, errorOf(locks.Watch(t.Context(), held.Name())), holdfast.ErrUnreachable)
		same(t, time.Since(start).Round(time.Second), 70*time.Second)
	})
}

// readOutage fails the reads of elections until its end, and leaves event streams open.
type readOutage struct {
	next http.RoundTripper
	end  *time.Time
}

func (o readOutage) RoundTrip(request *http.Request) (*http.Response, error) {
	if strings.HasPrefix(request.URL.Path, "/v1/elections/") && time.Now().Before(*o.end) {
		return nil, errors.New("no quorum")
	}
	return o.next.RoundTrip(request)
}

func TestObserversReadsOutlastAnOutageAfterTheFirstResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := holdfasttest.NewCluster()
		defer cluster.Close()
		end := time.Now().Add(1500 * time.Millisecond)
		locks := cluster.Client(holdfast.WithTransportWrapper(func(next http.RoundTripper) http.RoundTripper {
			return readOutage{next, &end}
		}))
		for _, err := range locks.Observe(t.Context(), "db") {
			is(t, err, holdfast.ErrUnreachable)
		}
		time.Sleep(time.Second)
		for leader, err := range locks.Observe(t.Context(), "db") {
			if ok(t, err); leader.Owner == "a" {
				break
			}
			end = time.Now().Add(5 * time.Second)
			cluster.Hold("db", "a")
		}
	})
}

func TestOnlyATryThatGotItsFullTimeReplacesTheCauseOfAnOutage(t *testing.T) {
	for silentFrom, cause := range map[time.Duration]string{9 * time.Second: "refused", 2 * time.Second: "no response"} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			outage := roundTripper(func(request *http.Request) (*http.Response, error) {
				if time.Since(start) >= silentFrom {
					<-request.Context().Done()
					return nil, request.Context().Err()
				}
				return nil, errors.New("refused")
			})
			clock := holdfast.WithClock(func() time.Duration { return time.Since(start) })
			locks := connect(t, holdfast.WithEndpoints("n1:7101"), holdfast.WithTransport(outage), clock, holdfast.WithTimeout(10*time.Second))
			contains(t, errorOf(locks.Get(t.Context(), "db")), cause)
		})
	}
}
