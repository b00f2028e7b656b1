package tests

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"holdfast.example/holdfast"
	"holdfast.example/holdfast/holdfasttest"
)

// The periods of this schedule are so long that a test stays within one.
const yearly = "0 4 1 1 * Europe/Berlin"

var hourly = holdfast.Every(time.Hour)

func succeed(context.Context, *holdfast.Held) error { return nil }

// runHourly reports whether the job ran.
func (s *scene) runHourly(options ...holdfast.Option) bool {
	return must(s.locks.Once(s.ctx, s.name, time.Hour, succeed, options...))
}

func TestOnScheduleRunsUntilARunSucceeds(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		failure := errors.New("the job failed")
		_, err := s.locks.OnSchedule(s.ctx, s.name, yearly, func(context.Context, *holdfast.Held) error { return failure })
		is(t, err, failure)
		same(t, must(s.others.OnSchedule(s.ctx, s.name, yearly, succeed)), true)
		same(t, must(s.locks.OnSchedule(s.ctx, s.name, yearly, nil)), false)
	})
}

func TestAdoptedHoldCompletesTheRunOfItsSchedule(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		ticket := must(s.lock(holdfast.Schedule(yearly)).Export())
		ok(t, must(s.others.Adopt(s.ctx, ticket)).Complete(s.ctx))
		is(t, errorOf(s.locks.TryLock(s.ctx, s.name, holdfast.Schedule(yearly))), holdfast.ErrAlreadyDone)
	})
}

func TestRejectedScheduleIsAnErrorWithTheNodesAdvice(t *testing.T) {
	t.Parallel()
	s := newScene(t, connect(t), nil)
	for _, schedule := range []string{"0 4 * * *", "0 4 * * * Europe/Atlantis", "CRON_TZ=Europe/Berlin 0 4 * * *"} {
		_, err := s.locks.OnSchedule(s.ctx, s.name, schedule, nil)
		is(t, err, holdfast.ErrInvalid)
		contains(t, err, "time zone")
	}
}

func TestStandInTreatsAnyScheduleAsAMinute(t *testing.T) {
	t.Parallel()
	cluster := holdfasttest.NewCluster()
	defer cluster.Close()
	locks := cluster.Client()
	var ran []bool
	for range 3 {
		ran = append(ran, must(locks.OnSchedule(t.Context(), "job", yearly, succeed)))
		cluster.Advance(30 * time.Second)
	}
	same(t, ran, "[true false true]")
}

func TestTakeOverKeepsThePeriodOfTheFirstCall(t *testing.T) {
	t.Parallel()
	s := newScene(t, connect(t), connect(t))
	first := must(s.others.Lock(s.ctx, s.name, hourly))
	outlive(t, first, time.Second)
	standby := later(func() (bool, error) { return s.locks.Once(s.ctx, s.name, time.Hour, succeed, holdfast.Wait(patience)) })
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

func TestOnlyTolerantRunsReportTheTimeSinceTheirCall(t *testing.T) {
	t.Parallel()
	node := &scriptedNode{acquire: held(blocker), read: free, requestTime: 100 * time.Millisecond}
	locks := node.connect(t)
	must(locks.Once(t.Context(), "job", time.Hour, nil))
	is(t, errorOf(locks.TryLock(t.Context(), "job", hourly)), holdfast.ErrBusy)
	is(t, errorOf(locks.TryLock(t.Context(), "job", hourly, holdfast.Strict())), holdfast.ErrBusy)
	is(t, errorOf(locks.Campaign(t.Context(), "job", nil, hourly, holdfast.Wait(0))), holdfast.ErrBusy)
	same(t, fmt.Sprintf("%q", node.elapsed), `["0" "200" "0" "" ""]`)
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
