package tests

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"holdfast.example/holdfast"
	"holdfast.example/holdfast/holdfasttest"
)

var hourly = holdfast.Every(time.Hour)

func succeed(context.Context, *holdfast.Held) error { return nil }

// runHourly reports whether the job ran.
func (s *scene) runHourly(options ...holdfast.Option) bool {
	return must(s.locks.Once(s.ctx, s.name, time.Hour, succeed, options...))
}

func TestJobIsRetriedAfterTheLeaseAndDelayOfACrashedHolder(t *testing.T) {
	t.Parallel()
	s, delay := newScene(t, connect(t), connect(t)), holdfast.Delay(2500*time.Millisecond)
	must(must(s.others.Lock(s.ctx, s.name, hourly, holdfast.TTL(shortTTL), delay)).Export())
	same(t, s.runHourly(delay), true)
}

func TestJobIsSkippedIfItsHolderKeepsRenewing(t *testing.T) {
	t.Parallel()
	s := newScene(t, connect(t), connect(t))
	must(s.others.Lock(s.ctx, s.name, hourly, holdfast.TTL(shortTTL)))
	same(t, []any{s.runHourly(), s.state().QueueLength}, []any{false, 0})
}

func TestJobThatThisClientIsRunningIsSkippedWithoutAWait(t *testing.T) {
	t.Parallel()
	s := newScene(t, connect(t), connect(t))
	held := s.lock(hourly).Detach()
	events := must(s.others.Watch(s.ctx, s.name))
	same(t, s.runHourly(), false)
	ok(t, held.Release(s.ctx))
	same(t, must(events.Next()).Kind, "released")
}

func TestTakeOverKeepsThePeriodOfTheFirstCall(t *testing.T) {
	t.Parallel()
	s := newScene(t, connect(t), connect(t))
	first := must(s.others.Lock(s.ctx, s.name, hourly))
	outlive(t, first, time.Second)
	standby := later(func() (bool, error) { return s.locks.Once(s.ctx, s.name, time.Hour, succeed) })
	s.awaitQueue(1)
	ok(t, first.Release(s.ctx))
	same(t, must(standby()), true)
	done := as[*holdfast.AlreadyDoneError](t, errorOf(s.others.TryLock(s.ctx, s.name, hourly)))
	same(t, done.NextIn < 54*time.Minute-900*time.Millisecond, true)
}

func TestEventsSayWhetherARunWasCompleted(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		events := must(s.others.Watch(s.ctx, s.name))
		ok(t, s.lock(hourly).Release(s.ctx))
		ok(t, s.lock(hourly).Complete(s.ctx))
		ok(t, s.lock().Release(s.ctx))
		var seen []*bool
		for range 6 {
			seen = append(seen, must(events.Next()).Done)
		}
		same(t, string(must(json.Marshal(seen))), "[null,false,null,true,null,null]")
	})
}

// A busyNode rejects every acquire, and records its wait and its elapsed time. Each request takes 100 ms of its clock.
type busyNode struct {
	held, afterWait string // Fields of the response without a wait, and the error code with one.
	waits           []int
	elapsed         []string
	now             atomic.Int64
}

const liveHolder = `"holder":{"owner":"me","fence":7,"expires_in_ms":20000}`

func (n *busyNode) RoundTrip(request *http.Request) (*http.Response, error) {
	var body struct {
		Wait int `json:"wait_ms"`
	}
	if err := json.NewDecoder(request.Body).Decode(&body); err != nil {
		return nil, err
	}
	n.waits, n.elapsed = append(n.waits, body.Wait), append(n.elapsed, request.Header.Get("Holdfast-Elapsed-Ms"))
	n.now.Add(int64(100 * time.Millisecond))
	response := httptest.NewRecorder()
	response.WriteHeader(http.StatusConflict)
	if body.Wait > 0 {
		_, _ = fmt.Fprintf(response, `{"code":%q}`, n.afterWait)
	} else {
		_, _ = fmt.Fprintf(response, `{"code":"held",%s}`, n.held)
	}
	return response.Result(), nil
}

func (n *busyNode) connect(t *testing.T) *holdfast.Client {
	return connect(t, holdfast.WithTransport(n), holdfast.WithClock(func() time.Duration { return time.Duration(n.now.Load()) }))
}

func TestOnceWaitsOnlyForAHolderThatMayHaveCrashed(t *testing.T) {
	waitsOf := func(ctx context.Context, held, afterWait string, options ...holdfast.Option) []int {
		node := &busyNode{held: held, afterWait: afterWait}
		same(t, must(node.connect(t).Once(ctx, "job", time.Hour, nil, options...)), false)
		return node.waits
	}
	ctx := t.Context()
	for _, code := range []string{"deadlock", "queue_full", "quota_full", "session_full"} {
		same(t, waitsOf(ctx, liveHolder, code, holdfast.Owner("me")), "[0 22000]")
	}
	same(t, waitsOf(ctx, liveHolder, "deadlock", holdfast.Delay(3*time.Second), holdfast.Strict()), "[0 25000]")
	same(t, waitsOf(ctx, `"delay_ms":4000`, "deadlock", holdfast.Delay(9*time.Second)), "[0 6000]")

	for _, option := range []holdfast.Option{holdfast.Wait(0), holdfast.MinHold(time.Second), holdfast.Delay(38001 * time.Millisecond)} {
		same(t, waitsOf(ctx, liveHolder, "deadlock", option), "[0]")
	}
	same(t, waitsOf(ctx, `"holder":{"owner":"a key","fence":0,"expires_in_ms":20000}`, "deadlock"), "[0]")
	limited, cancel := context.WithTimeout(ctx, 22*time.Second)
	defer cancel()
	same(t, waitsOf(limited, liveHolder, "deadlock"), "[0]")
	t.Setenv("HOLDFAST_HOLDS", "7 job")
	same(t, waitsOf(ctx, liveHolder, "deadlock"), "[0]")
}

func TestOnlyTolerantRunsReportTheTimeSinceTheirCall(t *testing.T) {
	t.Parallel()
	node := &busyNode{held: liveHolder, afterWait: "deadlock"}
	locks := node.connect(t)
	must(locks.Once(t.Context(), "job", time.Hour, nil))
	is(t, errorOf(locks.TryLock(t.Context(), "job", hourly)), holdfast.ErrBusy)
	is(t, errorOf(locks.TryLock(t.Context(), "job", hourly, holdfast.Strict())), holdfast.ErrBusy)
	is(t, errorOf(locks.Campaign(t.Context(), "job", nil, hourly)), holdfast.ErrDeadlock)
	same(t, fmt.Sprintf("%q", node.elapsed), `["0" "100" "0" "" ""]`)
}

func TestStandInDoesNotWaitForACrashedHolder(t *testing.T) {
	t.Parallel()
	cluster := holdfasttest.NewCluster()
	defer cluster.Close()
	s := newScene(t, cluster.Client(), cluster.Client())
	cluster.Hold(s.name, "another machine", hourly, holdfast.Delay(time.Second))
	cluster.Lose(s.name)
	seq := s.state().Seq
	same(t, []any{s.runHourly(), s.state().Seq}, []any{false, seq})
}

func TestStandInCountsAPeriodFromItsFirstCall(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		retry  holdfast.Option
		nextIn time.Duration
	}{
		{hourly, 34 * time.Minute},
		{holdfast.Strict(), time.Hour},
		{holdfast.Every(50 * time.Minute), 45 * time.Minute},
	} {
		cluster := holdfasttest.NewCluster()
		defer cluster.Close()
		s := newScene(t, cluster.Client(), cluster.Client())
		ok(t, s.lock(hourly).Release(s.ctx))
		cluster.Advance(20 * time.Minute)
		same(t, s.runHourly(c.retry), true)
		same(t, as[*holdfast.AlreadyDoneError](t, errorOf(s.locks.TryLock(s.ctx, s.name, hourly))).NextIn, c.nextIn)
		cluster.Advance(c.nextIn)
		same(t, s.runHourly(), true)
	}
}
