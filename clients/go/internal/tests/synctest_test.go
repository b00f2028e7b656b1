//go:build go1.25

package tests

import (
	"context"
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
