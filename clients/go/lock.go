package holdfast

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"
)

// Lock takes a lock, and waits in its queue while it is busy: until ctx ends, or for as long as [Wait] says.
//
// As with [net.Dialer.DialContext], ctx governs only the call. The lock is renewed until [Held.Release].
//
// Locks are not reentrant. A wait for a lock that ctx runs under fails with [ErrDeadlock]. So does one for a lock that
// this goroutine took with a context that has not ended.
func (c *Client) Lock(ctx context.Context, name string, options ...Option) (*Held, error) {
	return c.lock(ctx, oneLock, []string{name}, options)
}

// TryLock takes a lock if it is free, and fails with [ErrBusy] otherwise.
func (c *Client) TryLock(ctx context.Context, name string, options ...Option) (*Held, error) {
	return c.Lock(ctx, name, slices.Concat(options, []Option{Wait(0)})...)
}

// LockMany takes up to 64 locks at once, all or none, and waits like [Client.Lock]. Two such calls never deadlock. The
// loss of one lock is the loss of the hold.
func (c *Client) LockMany(ctx context.Context, names []string, options ...Option) (*Held, error) {
	return c.lock(ctx, manyLocks, names, options)
}

// Do runs work under a lock, which it takes like [Client.Lock] and releases even after a panic. The context of work
// ends when ctx ends or the lock is lost. With [Every], the run is completed as by [Client.Once].
//
// The error joins that of work and a loss. A release without an answer is only logged, because the work is done.
func (c *Client) Do(ctx context.Context, name string, work func(context.Context, *Held) error, options ...Option) error {
	defer c.beginWork()()
	held, err := c.Lock(ctx, name, options...)
	if err != nil {
		return err
	}
	return held.run(ctx, work)
}

// Once runs work on one of the machines that call it, once in each interval of their schedule, and reports whether it
// ran here. A run counts if work returns nil. While another machine runs or has completed it, Once returns false and
// nil. With [Wait] it waits for that run, and takes over if it fails. An unreachable cluster is an error.
//
// Work that can have seen its context end may have stopped halfway, so its nil does not count. To complete the run even
// then, end the work with "return held.Complete(ctx)".
//
// The interval has a tolerance for the jitter of cron. With a [time.Ticker] on each machine, add [Strict].
func (c *Client) Once(
	ctx context.Context, name string, interval time.Duration, work func(context.Context, *Held) error, options ...Option,
) (ran bool, err error) {
	defer c.beginWork()()
	held, err := c.Lock(ctx, name, slices.Concat([]Option{Wait(0), Every(interval)}, options)...)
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

// Context returns a context that ends when the lock is lost or released; [context.Cause] says why. It has the values
// of the context that took the lock, but does not end with it.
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
// empty for other holds, and on a cluster before version 3.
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

// Release ends the hold's context and frees the lock. It returns a [*LostError] if the lock was lost before. Further
// calls return the same result.
//
// It works with a context that has ended: then it waits at most a second, and continues in the background.
func (h *Held) Release(ctx context.Context) error { return h.lease.release(ctx, unfinished) }

// Complete is like [Held.Release], and marks the run of a hold with [Every] as done.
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
