package tests

import (
	"context"
	"fmt"
	"syscall"
	"testing"
	"time"

	"holdfast.example/holdfast"
)

// withDescriptors limits the whole process, so its test must not be parallel.
func withDescriptors(t *testing.T, count uint64) *scene {
	var before syscall.Rlimit
	ok(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &before))
	ok(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: count, Max: before.Max}))
	t.Cleanup(func() { ok(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &before)) })
	return newScene(t, connect(t), connect(t))
}

func nothing(context.Context, *holdfast.Held) error { return nil }

func TestMoreWaitersThanDescriptorsAllGetTheirTurn(t *testing.T) {
	s := withDescriptors(t, 128)
	held, results := s.lock(hour), make(chan error, 150)
	for range cap(results) {
		go func() { results <- s.locks.Do(s.ctx, s.name, nothing) }()
	}
	s.awaitQueue(128 / 32)
	ok(t, s.locks.RenewAll(s.ctx))
	ok(t, s.locks.Do(s.ctx, s.name+"/unrelated", nothing))
	err := s.locks.Do(s.ctx, s.name, nothing, holdfast.Owner("impatient"), holdfast.Wait(50*time.Millisecond))
	same(t, as[*holdfast.BusyError](t, err).Holder.Fence, held.Fence())
	ok(t, held.Release(s.ctx))
	for range cap(results) {
		ok(t, <-results)
	}
}

func TestEachWaiterForItsOwnLockGetsItWhileTheOthersWait(t *testing.T) {
	s := withDescriptors(t, 128)
	for i := range 128 / 8 {
		name := must(s.others.Lock(s.ctx, fmt.Sprint(s.name, i), hour)).Name()
		later(func() (*holdfast.Held, error) { return s.locks.Lock(s.ctx, name) })
		eventually(t, func() bool { return must(s.others.Get(s.ctx, name)).QueueLength == 1 })
	}
	ok(t, s.others.Do(s.ctx, s.name, nothing, holdfast.MinHold(time.Second)))
	ok(t, s.locks.Do(s.ctx, s.name, nothing))
}
