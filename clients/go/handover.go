package holdfast

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// HandOver transfers leadership to the candidate with this [Owner]. It cancels the leadership's context first, because
// the next leader may start before the response arrives.
//
// After a [*RefusedError] such as "no_such_candidate", you are still the leader, and [Held.Context] returns a new
// context. If no response arrives, the client resigns.
//
// Inside a [Client.Lead] callback, the context cannot be replaced, so HandOver checks that the candidate exists before
// cancelling it. If the cluster still rejects the request, Lead campaigns again after the callback returns.
func (l *Leadership) HandOver(ctx context.Context, owner string) error {
	if err := checkText("the next leader", owner, ownerBytesMax); err != nil {
		return err
	}
	if err := l.Err(); err != nil {
		return err
	}
	lease := l.lease
	if lease.hasWork.Load() {
		if err := l.refuseAbsentCandidate(ctx, owner); err != nil {
			return err
		}
	}
	ctx, stop := outlastingRelease(ctx)
	defer stop()
	lease.mu.Lock()
	lease.handingOver = true
	lease.work.cancel(ErrReleased)
	lease.mu.Unlock()

	err := l.send(ctx, "/hand-over", "to", owner)
	lease.isHandOverRefused.Store(refusalCode(err) != "")
	switch {
	case err == nil:
		_ = lease.endWithoutRelease()
	case refusalCode(err) != "":
		lease.mu.Lock()
		defer lease.mu.Unlock()
		if lease.handingOver = false; lease.ending == nil {
			lease.work = lease.newContext()
		}
	default:
		awaitBriefly(lease.startRelease(unfinished))
	}
	return err
}

// refuseAbsentCandidate fails if the owner is certainly not in the queue. Otherwise, the cluster decides.
func (l *Leadership) refuseAbsentCandidate(ctx context.Context, owner string) error {
	type waiter struct{ Owner string }
	type state struct {
		Name        string
		Queue       []waiter // Only the start of a long queue.
		QueueLength int      `json:"queue_length"`
	}
	lock, err := read(ctx, l.lease.client.retries(), namedPath("locks", l.Name(), ""), func(s *state) bool { return s.Name == l.Name() })
	if err == nil && len(lock.Queue) == lock.QueueLength && !slices.Contains(lock.Queue, waiter{owner}) {
		return &RefusedError{Code: "no_such_candidate", Detail: fmt.Sprintf("No candidate with the owner %q is waiting. You are still the leader.", owner)}
	}
	return nil
}

// outlastingRelease returns a context that ends with ctx or at its deadline, but not when a release ends ctx. A
// hand-over may be called with the context of the leadership that it ends.
func outlastingRelease(ctx context.Context) (context.Context, context.CancelFunc) {
	if ctx.Err() != nil {
		return ctx, func() {}
	}
	outlasting, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	stopTimer := func() {}
	if deadline, hasDeadline := ctx.Deadline(); hasDeadline {
		outlasting, stopTimer = context.WithDeadline(outlasting, deadline)
	}
	stopFollowing := context.AfterFunc(ctx, func() {
		if cause := context.Cause(ctx); errors.Is(ctx.Err(), context.Canceled) && !errors.Is(cause, ErrReleased) {
			cancel(cause)
		}
	})
	return outlasting, func() {
		stopFollowing()
		stopTimer()
	}
}
