package tests

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"holdfast.example/holdfast"
)

func TestWaitForOwnLockIsADeadlock(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		held := s.lock(holdfast.Shared())
		same(t, as[*holdfast.DeadlockError](t, errorOf(s.locks.Lock(s.ctx, s.name))).Cycle, []string{s.name})
		is(t, errorOf(s.locks.LockMany(s.ctx, []string{"other", s.name})), holdfast.ErrDeadlock)
		is(t, errorOf(s.locks.Campaign(s.ctx, s.name, nil)), holdfast.ErrDeadlock)
		is(t, errorOf(s.locks.TryLock(s.ctx, s.name)), holdfast.ErrBusy)
		inAnotherGoroutine := later(func() (*holdfast.Held, error) { return s.locks.Lock(held.Context(), s.name) })
		is(t, errorOf(inAnotherGoroutine()), holdfast.ErrDeadlock)
	})
}

func TestWaitUnderAllPermitsIsADeadlock(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		var nest func(context.Context, *holdfast.Held) error
		depth := 0
		nest = func(ctx context.Context, _ *holdfast.Held) error {
			depth++
			return s.locks.Do(ctx, s.name, nest, holdfast.Permits(1, 2))
		}
		is(t, nest(s.ctx, nil), holdfast.ErrDeadlock)
		same(t, depth, 3)
	})
}

func TestWaitForALockThatWasPassedOnIsNoDeadlock(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		passOn := func(held *holdfast.Held) {
			go func() {
				holdsSoon(func() bool { return s.state().QueueLength == 1 })
				_ = held.Release(s.ctx)
			}()
		}
		passOn(s.lock().Detach())
		passOn(s.lock(holdfast.Owner("first")))
		ok(t, s.lock(holdfast.Owner("second")).Release(s.ctx))
		passOn(s.lock(holdfast.Permits(1, 1)))
		s.lock(holdfast.Permits(1, 1))
	})
}

func TestCycleAmongGoroutinesIsADeadlock(t *testing.T) {
	t.Parallel()
	s := newScene(t, connect(t), connect(t))
	held := s.lock()
	other := later(func() (*holdfast.Held, error) {
		must(s.locks.Lock(s.ctx, s.name+"/b"))
		return s.locks.Lock(s.ctx, s.name)
	})
	s.awaitQueue(1)
	same(t, as[*holdfast.DeadlockError](t, errorOf(s.locks.Lock(s.ctx, s.name+"/b"))).Cycle, []string{s.name + "/b", s.name})
	ok(t, held.Release(s.ctx))
	ok(t, errorOf(other()))
}

func TestUnrelatedGoroutinesHaveDifferentOwners(t *testing.T) {
	t.Setenv("HOLDFAST_OWNER", "billing")
	s := newScene(t, connect(t), connect(t))
	first := s.lock(holdfast.Shared())
	second := must(later(func() (*holdfast.Held, error) { return s.locks.Lock(first.Context(), s.name, holdfast.Shared()) })())
	contains(t, first.Owner(), "billing/")
	same(t, first.Owner() != second.Owner(), true)
}

// A counter would give every process with this label the same owners.
func TestDefaultOwnersHaveRandomNumbers(t *testing.T) {
	t.Setenv("HOLDFAST_OWNER", strings.Repeat("é", 128))
	s, largest := newScene(t, connect(t), connect(t)), uint64(0)
	for range 4 {
		held := s.lock()
		_, number, _ := strings.Cut(held.Owner(), "é/")
		largest = max(largest, must(strconv.ParseUint(number, 10, 32)))
		ok(t, held.Release(s.ctx))
	}
	same(t, largest > 1<<22, true)
}

func TestWaitForTheEnclosingCommandsLockIsADeadlock(t *testing.T) {
	s := newScene(t, connect(t), connect(t))
	t.Setenv("HOLDFAST_HOLDS", fmt.Sprintf("%d %s\n7 outer", s.lock(holdfast.Shared()).Fence(), s.name))
	inner := connect(t)
	is(t, errorOf(inner.Lock(s.ctx, s.name)), holdfast.ErrDeadlock)
	ok(t, errorOf(inner.Lock(s.ctx, s.name, holdfast.Shared())))
}

func TestNextRequestOfAConnectionWaitsForTheLockOfAWorker(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		toWorker := make(chan *holdfast.Held, 2)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			ctx := r.Context()
			if r.URL.Path == "/without-cancel" {
				ctx = context.WithoutCancel(ctx)
			}
			held, err := s.locks.Lock(ctx, s.name)
			toWorker <- held
			_, _ = fmt.Fprint(w, r.RemoteAddr, err)
		}))
		defer server.Close()
		for _, path := range []string{"/", "/without-cancel"} {
			get := func() ([]byte, error) {
				response := must(server.Client().Get(server.URL + path))
				defer response.Body.Close()
				return io.ReadAll(response.Body)
			}
			first := must(get())
			second := later(get)
			s.awaitQueue(1)
			ok(t, (<-toWorker).Release(s.ctx))
			same(t, string(must(second())), string(first))
			ok(t, (<-toWorker).Release(s.ctx))
		}
	})
}

func TestCycleThroughChildGoroutinesIsADeadlock(t *testing.T) {
	t.Parallel()
	s := newScene(t, connect(t), connect(t))
	a, b := s.lock(), must(s.others.Lock(s.ctx, s.name+"/b"))
	childOfB := later(func() (*holdfast.Held, error) { return s.others.Lock(b.Context(), a.Name()) })
	s.awaitQueue(1)
	childOfA := later(func() (*holdfast.Held, error) { return s.locks.Lock(a.Context(), b.Name(), holdfast.Wait(patience)) })
	is(t, errorOf(childOfA()), holdfast.ErrDeadlock)
	ok(t, a.Release(s.ctx))
	ok(t, errorOf(childOfB()))
}

func TestChildrenOfOneHoldMayWaitForEachOther(t *testing.T) {
	onBoth(t, func(t *testing.T, s *scene) {
		outer := must(s.locks.Lock(s.ctx, s.name+"/outer"))
		child := func() (*holdfast.Held, error) { return s.locks.Lock(outer.Context(), s.name) }
		first := must(later(child)())
		second := later(child)
		s.awaitQueue(1)
		ok(t, first.Release(s.ctx))
		same(t, must(second()).Owner() != first.Owner(), true)
	})
}
