package tests

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast.example/holdfast"
	"holdfast.example/holdfast/holdfasttest"
)

func TestBusyLockNamesItsHolder(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		held := s.lock(holdfast.Owner("alice"), holdfast.Metadata(map[string]string{"job": "7"}))
		same(t, string(s.state().Holders[0].Metadata), `{"job":"7"}`)

		_, err := s.others.TryLock(s.ctx, s.name)
		is(t, err, holdfast.ErrBusy)
		same(t, errors.Is(err, holdfast.ErrWaitTimeout), false)
		same(t, as[*holdfast.BusyError](t, err).Holder.Fence, held.Fence())
		contains(t, err, `held by "alice"`)

		_, err = s.others.Lock(s.ctx, s.name, holdfast.Wait(100*time.Millisecond))
		is(t, err, holdfast.ErrBusy, holdfast.ErrWaitTimeout)
		same(t, as[*holdfast.BusyError](t, err).Holder.Owner, "alice")
	})
}

func TestWaitersAreServedInOrderWithRisingFences(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		held := s.lock(hour)
		for _, waiter := range []func() (*holdfast.Held, error){s.waiter(hour), s.waiter(hour), s.waiter(hour)} {
			ok(t, held.Release(s.ctx))
			next := must(waiter())
			same(t, next.Fence() > held.Fence(), true)
			held = next
		}
	})
}

func TestGoroutinesOfOneClientExcludeEachOther(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		var inside atomic.Int64
		var workers sync.WaitGroup
		for range 8 {
			workers.Go(func() {
				for range 5 {
					err := s.locks.Do(s.ctx, s.name, func(ctx context.Context, _ *holdfast.Held) error {
						defer inside.Add(-1)
						if inside.Add(1) != 1 {
							return errors.New("two holders")
						}
						return errorOf(s.others.Get(ctx, s.name))
					})
					if err != nil {
						t.Error(err)
					}
				}
			})
		}
		workers.Wait()
	})
}

func TestCancelledWaitLeavesTheQueue(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		held := s.lock(hour)
		ctx, cancel := context.WithCancel(s.ctx)
		waiter := later(func() (*holdfast.Held, error) { return s.others.Lock(ctx, s.name, hour) })
		s.awaitQueue(1)
		cancel()
		is(t, errorOf(waiter()), context.Canceled)
		ok(t, held.Release(s.ctx))
		eventually(t, func() bool { return len(s.state().Holders) == 0 })
	})
}

func TestCancellationAtAnyMomentLeavesNoLockBehind(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		for round := range 40 {
			ctx, cancel := context.WithTimeout(s.ctx, time.Duration(round*round)*5*time.Microsecond)
			if held, err := s.locks.Lock(ctx, s.name, hour); err == nil {
				_ = held.Release(ctx)
			} else {
				is(t, err, context.DeadlineExceeded)
			}
			cancel()
		}
		ok(t, errorOf(s.others.Lock(s.ctx, s.name, holdfast.Wait(patience))))
	})
}

func TestHoldOutlivesItsCallsContextAndIsReleasedWithIt(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		type key struct{}
		ctx, cancel := context.WithCancel(context.WithValue(s.ctx, key{}, "trace"))
		held := must(s.locks.Lock(ctx, s.name, hour))
		cancel()
		ok(t, held.Context().Err())
		same(t, held.Context().Value(key{}), "trace")

		_ = held.Release(ctx)
		is(t, context.Cause(held.Context()), holdfast.ErrReleased)
		eventually(t, func() bool { return len(s.state().Holders) == 0 })
		ok(t, held.Release(s.ctx))
	})
}

func TestForcedReleaseEndsTheContextAndItsChildren(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		held := s.lock(hour)
		child, cancel := context.WithTimeout(held.Context(), time.Hour)
		defer cancel()
		s.force(held)
		is(t, child.Err(), context.Canceled)
		same(t, as[*holdfast.LostError](t, context.Cause(child)).Reason, holdfast.LostForced)
		same(t, held.TimeLeft(), time.Duration(0))
		is(t, held.Release(s.ctx), holdfast.ErrLost)
	})
}

func TestDoReportsALossAndReleasesAfterAPanic(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		err := s.locks.Do(s.ctx, s.name, func(ctx context.Context, held *holdfast.Held) error {
			done := ctx.Done()
			s.force(held)
			<-done
			return ctx.Err()
		})
		is(t, err, holdfast.ErrLost, context.Canceled)

		defer func() {
			same(t, recover(), "broken")
			same(t, len(s.state().Holders), 0)
		}()
		_ = s.locks.Do(s.ctx, s.name, func(context.Context, *holdfast.Held) error { panic("broken") }, hour)
	})
}

func TestSharedHoldersKeepAWriterOut(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		first, second := s.lock(holdfast.Shared()), s.lock(holdfast.Shared())
		writer := s.waiter()
		is(t, errorOf(s.others.TryLock(s.ctx, s.name, holdfast.Shared())), holdfast.ErrBusy)
		ok(t, errors.Join(first.Release(s.ctx), second.Release(s.ctx)))
		ok(t, errorOf(writer()))
	})
}

func TestPermitsGetTheLowestFreeSlots(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		events := must(s.others.Watch(s.ctx, s.name))
		defer events.Close()
		first, second := s.lock(holdfast.Permits(1, 4)), s.lock(holdfast.Permits(2, 4))
		same(t, [][]int{first.Slots(), second.Slots(), must(events.Next()).Slots}, "[[0] [1 2] [0]]")
		is(t, errorOf(s.others.TryLock(s.ctx, s.name, holdfast.Permits(2, 4))), holdfast.ErrBusy)
		same(t, as[*holdfast.RefusedError](t, errorOf(s.others.TryLock(s.ctx, s.name, holdfast.Permits(1, 5)))).Code, "limit_conflict")

		ok(t, first.Release(s.ctx))
		same(t, s.state().Holders[0].Slots, "[1 2]")
		both := must(s.locks.LockMany(s.ctx, []string{s.name + "/log", s.name}, holdfast.For(s.name, holdfast.Permits(2, 4))))
		same(t, [][]int{both.Slots(), both.Grants()[1].Slots}, "[[] [0 3]]")
	})
}

func TestAnyLimitAcceptsTheCurrentLimit(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		names, anyLimit := []string{s.name + "/log", s.name + "/pool", s.name}, holdfast.AnyLimit()
		first := s.lock(holdfast.Permits(1, 3))
		must(s.locks.Lock(s.ctx, names[1], holdfast.Permits(1, 2)))
		for _, tooMuch := range []holdfast.Option{holdfast.Permits(4, 9), holdfast.Shared(), hour} {
			same(t, as[*holdfast.RefusedError](t, errorOf(s.others.TryLock(s.ctx, s.name, tooMuch, anyLimit))).Code, "limit_conflict")
		}
		nested := must(s.locks.Lock(first.Context(), s.name, holdfast.Permits(1, 1), anyLimit))
		many := must(s.others.LockMany(s.ctx, names, holdfast.Permits(1, 9), anyLimit, holdfast.Wait(0)))
		same(t, []any{nested.Slots(), many.Grants()[1].Slots, many.Grants()[2].Slots, s.state().Limit}, "[[1] [1] [2] 3]")

		is(t, errorOf(s.others.TryLock(s.ctx, s.name, holdfast.Permits(1, 9), anyLimit)), holdfast.ErrBusy)
		waiter := s.waiter(holdfast.Permits(1, 9), anyLimit)
		ok(t, nested.Release(s.ctx))
		same(t, must(waiter()).Slots(), "[1]")
	})
}

func TestLockManyTakesAllOrNone(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		names := []string{s.name + "/b", s.name}
		reader := s.lock(holdfast.Shared())
		_, err := s.others.LockMany(s.ctx, names, holdfast.Wait(0))
		same(t, as[*holdfast.BusyError](t, err).Name, s.name)
		same(t, len(must(s.others.Get(s.ctx, names[0])).Holders), 0)

		held := must(s.locks.LockMany(s.ctx, names, hour, holdfast.For(s.name, holdfast.Shared())))
		same(t, []string{held.Grants()[0].Name, held.Grants()[1].Name}, names)
		same(t, held.Fence(), held.Grants()[0].Fence)
		ok(t, reader.Release(s.ctx))
		s.force(held)
		is(t, held.Release(s.ctx), holdfast.ErrLost)
		eventually(t, func() bool { return len(s.state().Holders) == 0 })
	})
}

func TestReleaseOfManyThatFindsALossFreesTheRest(t *testing.T) {
	t.Parallel()
	held := must(connect(t).LockMany(t.Context(), []string{t.Name() + "/a", t.Name() + "/b"}, hour))
	s := newScene(t, connect(t), connect(t))
	s.force(held)
	ok(t, held.Err())
	is(t, held.Release(s.ctx), holdfast.ErrLost)
	ok(t, must(s.others.TryLock(s.ctx, t.Name()+"/b")).Release(s.ctx))
}

func TestOnceRunsUntilARunSucceeds(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		failure := errors.New("the report failed")
		once := func(locks *holdfast.Client, work func() error, options ...holdfast.Option) (bool, error) {
			return locks.Once(s.ctx, s.name, time.Hour, func(context.Context, *holdfast.Held) error { return work() }, options...)
		}
		ran, err := once(s.locks, func() error {
			same(t, must(once(s.others, nil, holdfast.Wait(0))), false)
			return failure
		})
		same(t, []any{ran, err}, []any{true, failure})
		same(t, must(once(s.others, func() error { return nil })), true)
		same(t, must(once(s.locks, nil)), false)
		done := as[*holdfast.AlreadyDoneError](t, errorOf(s.locks.Lock(s.ctx, s.name, holdfast.Every(time.Hour))))
		same(t, done.NextIn > 50*time.Minute && done.NextIn <= 54*time.Minute, true)
	})
}

func TestSlowRunDismissesTheStandbysOfItsPeriod(t *testing.T) {
	t.Parallel()
	cluster := holdfasttest.NewCluster()
	defer cluster.Close()
	s, every := newScene(t, cluster.Client(), cluster.Client()), holdfast.Every(time.Minute)
	slow := s.lock(every, holdfast.Owner("slow"))
	cluster.Advance(45*time.Second - time.Millisecond)
	standby := s.waiter(every)
	cluster.Advance(time.Millisecond)
	nextTick := s.waiter(every)
	cluster.Advance(5 * time.Second)
	ok(t, slow.Complete(s.ctx))
	done := as[*holdfast.AlreadyDoneError](t, errorOf(standby()))
	same(t, []any{done.Owner, done.Fence, done.NextIn}, []any{"slow", slow.Fence(), "0s"})
	contains(t, done, "the next run is already due")
	ok(t, errorOf(nextTick()))
}

func TestDelayAndMinimumHoldBlockTheLock(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		s.force(s.lock(holdfast.Delay(5 * time.Minute)))
		same(t, as[*holdfast.BusyError](t, errorOf(s.others.TryLock(s.ctx, s.name))).Delay > time.Minute, true)
		s.name += "/minimum"
		ok(t, s.lock(holdfast.MinHold(time.Hour)).Release(s.ctx))
		is(t, errorOf(s.others.TryLock(s.ctx, s.name)), holdfast.ErrBusy)
	})
}

func TestSessionKeepsAndEndsItsLocks(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		session := must(s.locks.OpenSession(s.ctx, hour))
		in := holdfast.InSession(session)
		ok(t, s.lock(in).Release(s.ctx))
		forced, kept := must(s.locks.Lock(s.ctx, s.name+"/forced", in)), s.lock(in)
		s.force(forced)
		same(t, as[*holdfast.LostError](t, forced.Err()).Reason, holdfast.LostForced)
		ok(t, kept.Err())

		waiter := s.waiter(in)
		ok(t, session.End(s.ctx))
		is(t, context.Cause(session.Context()), holdfast.ErrReleased)
		for _, err := range []error{context.Cause(kept.Context()), errorOf(waiter()), errorOf(s.locks.Lock(s.ctx, s.name, in))} {
			same(t, as[*holdfast.LostError](t, err).Reason, holdfast.LostSession)
		}
		same(t, len(s.state().Holders), 0)
	})
}

func TestLeaderProclaimsAndHandsOver(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		seen := make(chan string, 16)
		ctx, stop := context.WithCancel(s.ctx)
		defer stop()
		go func() {
			for leader, err := range s.others.Observe(ctx, s.name) {
				if err == nil {
					seen <- leader.Owner + string(leader.Value)
				}
			}
			close(seen)
		}()
		same(t, <-seen, "")
		lead := must(s.locks.Campaign(s.ctx, s.name, "up", holdfast.Owner("a")))
		same(t, <-seen, `a"up"`)
		ok(t, lead.Proclaim(s.ctx, 2))
		same(t, <-seen, "a2")

		before := lead.Context()
		same(t, as[*holdfast.RefusedError](t, lead.HandOver(s.ctx, "b")).Code, "no_such_candidate")
		is(t, before.Err(), context.Canceled)
		ok(t, lead.Context().Err())

		s.waiter(holdfast.Owner("first in the queue"))
		next := later(func() (*holdfast.Leadership, error) { return s.others.Campaign(s.ctx, s.name, 3, holdfast.Owner("b")) })
		s.awaitQueue(2)
		ok(t, lead.HandOver(s.ctx, "b"))
		same(t, must(s.locks.Leader(s.ctx, s.name)).Fence, must(next()).Fence())
		same(t, <-seen, "b3")
		is(t, lead.Proclaim(s.ctx, 4), holdfast.ErrReleased)
		ok(t, lead.Release(s.ctx))
	})
}

func TestListThenWatchMissesNothing(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		held := s.lock(hour)
		locks, seq, err := s.others.List(s.ctx, s.name)
		ok(t, err)
		same(t, []any{len(locks), locks[0].Holders[0].Owner}, []any{1, held.Owner()})
		must(s.locks.Lock(s.ctx, s.name+"/longer"))
		ok(t, held.Release(s.ctx))

		prefix, exact := must(s.others.Watch(s.ctx, s.name, holdfast.Since(seq))), must(s.others.Watch(s.ctx, s.name, holdfast.Since(seq), holdfast.Exact()))
		defer prefix.Close()
		same(t, []string{must(prefix.Next()).Kind, must(prefix.Next()).Kind, must(exact.Next()).Kind}, "[acquired released released]")
		pending := later(exact.Next)
		exact.Close()
		is(t, errorOf(pending()), context.Canceled)
	})
}

func TestDotNamesAreLocks(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		for _, s.name = range []string{".", "..", "-", "a/../b"} {
			held := s.lock()
			same(t, s.state().Holders[0].Fence, held.Fence())
			ok(t, held.Release(s.ctx))
		}
	})
}

func TestCloseEndsCallsAndReleasesLocks(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		must(s.locks.Lock(s.ctx, s.name+"/in", holdfast.InSession(must(s.locks.OpenSession(s.ctx, hour)))))
		held, waiter, events := s.lock(hour), s.waiter(hour), must(s.locks.Watch(s.ctx, "nothing"))
		ok(t, s.locks.Close())
		same(t, as[*holdfast.LostError](t, held.Err()).Reason, holdfast.LostClosed)
		for _, err := range []error{errorOf(waiter()), errorOf(events.Next()), errorOf(s.locks.Lock(s.ctx, "x")), errorOf(s.locks.Get(s.ctx, "x"))} {
			is(t, err, holdfast.ErrClosed)
		}
		eventually(t, func() bool {
			locks, _, err := s.others.List(s.ctx, s.name)
			return err == nil && len(locks) == 0
		})
	})
}

// This test is not parallel, so that it sees no goroutines of other tests' clients.
func TestReleaseLeavesNoGoroutineButThoseOfIdleConnections(t *testing.T) {
	s := newScene(t, connect(t), connect(t))
	held, waiter := s.lock(), s.waiter()
	ok(t, held.Release(s.ctx))
	s.force(must(waiter()))
	ok(t, must(s.locks.OpenSession(s.ctx)).End(s.ctx))
	eventually(t, func() bool { return !strings.Contains(clientGoroutines(), "holdfast.example/holdfast.") })
	ok(t, errors.Join(s.locks.Close(), s.others.Close()))
	eventually(t, func() bool { return clientGoroutines() == "" })
}
