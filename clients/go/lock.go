package holdfast

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"
)

// Lock acquires a lock. If the lock is busy, it waits in the queue until ctx is done or the [Wait] limit elapses.
//
// As with [net.Dialer.DialContext], ctx governs only the call. The lock is renewed until [Held.Release].
//
// Locks are not reentrant. Waiting fails with [ErrDeadlock] if ctx derives from a hold of the same lock, or if this
// goroutine acquired the lock with a context that is not done yet.
func (c *Client) Lock(ctx context.Context, name string, options ...Option) (*Held, error) {
	return c.lock(ctx, oneLock, []string{name}, options)
}

// TryLock takes a lock if it is free, and fails with [ErrBusy] otherwise.
func (c *Client) TryLock(ctx context.Context, name string, options ...Option) (*Held, error) {
	return c.Lock(ctx, name, slices.Concat(options, []Option{Wait(0)})...)
}

// LockMany atomically acquires up to 64 locks, and waits like [Client.Lock]. Two such calls never deadlock. If one lock
// is lost, the whole hold is lost.
func (c *Client) LockMany(ctx context.Context, names []string, options ...Option) (*Held, error) {
	return c.lock(ctx, manyLocks, names, options)
}

// Do acquires a lock like [Client.Lock], runs work, and releases the lock even after a panic. The context passed to
// work is cancelled when ctx is done or the lock is lost. With [Schedule] or [Every], it completes the run like
// [Client.OnSchedule].
//
// Do returns the error from work, joined with a [*LostError] if the lock was lost. Other release errors are only
// logged, because the work has already finished.
func (c *Client) Do(ctx context.Context, name string, work func(context.Context, *Held) error, options ...Option) error {
	defer c.beginWork()()
	held, err := c.Lock(ctx, name, options...)
	if err != nil {
		return err
	}
	return held.run(ctx, work)
}

// OnSchedule runs work once per period of a cron schedule across all machines that call it, and reports whether it ran
// here. It does not start the job: call it from your scheduler, and pass the time when the job is due, as in
// "0 4 * * * Europe/Berlin". A late call belongs to the period in which it arrives. To retry a failed run, let the
// scheduler start the job several times in a period, as with "0 4-7 * * *".
//
// The run is completed if work returns nil. If another machine has completed it or is running it, OnSchedule returns
// false and nil. An invalid schedule and an unreachable cluster are errors, and so is a ctx that ends during a wait.
//
// Without [Wait], OnSchedule skips a running job when it has seen that the holder is alive, and takes over from a holder
// that has crashed. For the limits, which include the deadline of ctx, see "The libraries wait for a crashed holder" in
// docs/reference/once.md. With [Wait], it stands by for that long, and takes over if the run fails in that time.
//
// If work may have seen its context cancelled, it may have stopped halfway, so returning nil does not complete the run.
// To complete it regardless, end work with "return held.Complete(ctx)".
func (c *Client) OnSchedule(
	ctx context.Context, name, schedule string, work func(context.Context, *Held) error, options ...Option,
) (ran bool, err error) {
	return c.runJob(ctx, name, Schedule(schedule), work, options)
}

// Once is like [Client.OnSchedule] for callers without fixed times, and runs work once per interval.
//
// The interval has a tolerance for jitter. With a [time.Ticker] on each machine, add [Strict].
func (c *Client) Once(
	ctx context.Context, name string, interval time.Duration, work func(context.Context, *Held) error, options ...Option,
) (ran bool, err error) {
	return c.runJob(ctx, name, Every(interval), work, options)
}

func (c *Client) runJob(
	ctx context.Context, name string, period Option, work func(context.Context, *Held) error, options []Option,
) (ran bool, err error) {
	defer c.beginWork()()
	held, err := c.Lock(ctx, name, slices.Concat([]Option{defaultWait, period}, options)...)
	if errors.Is(err, ErrAlreadyDone) || errors.Is(err, ErrBusy) && ctx.Err() == nil {
		return false, nil
	} else if err != nil {
		return false, err
	}
	return true, held.run(ctx, work)
}

func (c *Client) lock(ctx context.Context, kind kind, names []string, options []Option) (*Held, error) {
	s, err := newSpec(kind, names, options)
	if err != nil {
		return nil, err
	}
	if kind == oneLock && s.isRun() && !s.strict {
		now := c.now()
		s.calledAt = &now
	}
	if s.isWaitDefault {
		return c.takeAfterCrash(ctx, *s)
	}
	return c.take(ctx, s)
}

func (c *Client) take(ctx context.Context, s *spec) (*Held, error) {
	if s.wait > 0 {
		if err := c.refuseWaitForItself(ctx, s); err != nil {
			return nil, err
		}
		if err := c.refuseWaitForEnclosing(ctx, s); err != nil {
			return nil, err
		}
	}
	if s.owner == "" {
		c.setDefaultOwner(ctx, s)
	}
	l, err := c.acquire(ctx, s)
	if err != nil {
		return nil, err
	}
	c.goroutines.remember(ctx, l)
	return &Held{l}, nil
}

// Held is a lock, or several, that the client renews until it is released or lost. It is safe for concurrent use.
type Held struct{ lease *lease }

// A Grant is one lock of a hold.
type Grant struct {
	Name  string `json:"name"`
	Fence int64  `json:"fence"`
	Slots []int  `json:"slots"` // See [Held.Slots].
}

// Context returns a context that is cancelled when the lock is lost or released; [context.Cause] says why. It inherits
// the values of the context that acquired the lock, but not its cancellation. When a process resumes after its lease
// has expired, this context reports the loss immediately, and derived contexts within 250 ms.
func (h *Held) Context() context.Context { return h.lease.context() }

// Err returns nil while the lock is held, then a [*LostError] or [ErrReleased]. It only reads the clock, so call it
// before each step of the work.
func (h *Held) Err() error { return h.lease.tell(h.lease.err()) }

// Name returns the name of the first lock.
func (h *Held) Name() string { return h.lease.spec.name() }

// Owner returns the holder's public label.
func (h *Held) Owner() string { return h.lease.spec.owner }

// Fence returns the fencing token of the first lock. It is higher than that of every earlier grant.
func (h *Held) Fence() int64 { return h.lease.grant.Fence }

// Slots returns the numbers of the first lock's [Permits], ascending from 0. No other holder has one of them. It is
// empty for other holds.
func (h *Held) Slots() []int { return slices.Clone(h.lease.grant.Slots) }

// Grants returns each lock, in the order of the call.
func (h *Held) Grants() []Grant {
	grants := slices.Clone(h.lease.grant.Grants)
	for i := range grants {
		grants[i].Slots = slices.Clone(grants[i].Slots)
	}
	return grants
}

// TimeLeft returns how long the holder may rely on the lock without another renewal.
func (h *Held) TimeLeft() time.Duration {
	left := h.lease.timeLeft()
	if left == 0 {
		h.lease.canSeeSignal.Store(true)
	}
	return left
}

// Detach says that another goroutine will release the lock, so that the goroutine which took it may wait for it again.
// It returns h, as in "go work(held.Detach())". For another process, see [Held.Export].
func (h *Held) Detach() *Held {
	h.lease.client.goroutines.detach(h.lease)
	return h
}

// Release cancels the hold's context and releases the lock. It returns a [*LostError] if the lock was already lost.
// Further calls return the same result.
//
// If ctx is already done, Release waits for at most a second and then continues in the background.
func (h *Held) Release(ctx context.Context) error { return h.lease.release(ctx, unfinished) }

// Complete is like [Held.Release], and marks the run of a hold with [Schedule] or [Every] as done.
func (h *Held) Complete(ctx context.Context) error { return h.lease.release(ctx, completed) }

func (h *Held) run(ctx context.Context, work func(context.Context, *Held) error) (err error) {
	workCtx, cancel := context.WithCancelCause(context.WithValue(ctx, leaseKey{}, h.lease))
	// A hand-over ends the context before the hold has an error.
	stop := context.AfterFunc(h.lease.context().Context, func() { cancel(cmp.Or(h.lease.err(), ErrReleased)) })
	mode := unfinished
	h.lease.hasWork.Store(true)
	defer func() {
		h.lease.hasWork.Store(false)
		stop()
		cancel(ErrReleased)
		if lost := h.lease.release(ctx, mode); errors.Is(lost, ErrLost) && !errors.Is(err, lost) {
			err = errors.Join(err, lost)
		}
	}()
	if err = work(&leaseContext{workCtx, cancel, h.lease}, h); err == nil && h.lease.completesByReturn(ctx) {
		mode = completed
	}
	return err
}
