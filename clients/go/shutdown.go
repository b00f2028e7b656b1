package holdfast

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

const (
	// workWait is how long Close waits for running work.
	workWait = 5 * time.Second
	// releaseWait is how long a shutdown waits for its releases.
	releaseWait = 3 * time.Second
)

// Close is [Client.Shutdown] with 5 s for the work to return. The error is always nil.
func (c *Client) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), workWait)
	defer cancel()
	if err := c.Shutdown(ctx); err != nil {
		c.warn(withoutPrefix(err))
	}
	return nil
}

// Shutdown cancels all requests and the contexts of all holds. It keeps renewing until the callbacks of [Client.Do],
// [Client.OnSchedule], [Client.Once] and [Client.Lead] have returned. Then it releases all holds and sessions, which
// takes at most 3 s, and closes the connections.
//
// If ctx is done while a callback is still running, the remaining leases are left to expire, and the error wraps ctx's
// error. The client cannot track work under a plain [Client.Lock], so stop that work first. Further calls only wait for
// the first one.
//
// When called from one of those callbacks, or with its context, Shutdown returns immediately and continues in the
// background. The callbacks then have until the deadline of ctx, or 5 s if there is none. A callback that waits for a
// Shutdown on another goroutine must therefore pass its own context, or the two wait for each other.
func (c *Client) Shutdown(ctx context.Context) error {
	isFirst, isInside := !c.closing.Swap(true), c.isInsideWork(ctx)
	switch {
	case isFirst && isInside:
		c.finishShutdownInBackground(ctx, c.stopWork())
		return nil
	case isFirst:
		return c.finishShutdown(ctx, c.stopWork())
	case isInside:
		return nil
	default:
		return await(ctx, c.closed)
	}
}

// beginWork registers a call of Do, OnSchedule, Once or Lead. If the client is closing, the last such call waits for the
// releases, because the application may exit as soon as it returns.
func (c *Client) beginWork() (end func()) {
	endWork, leaveGoroutine := c.work.begin(), c.goroutines.enterWork()
	return func() {
		leaveGoroutine()
		endWork()
		if c.closing.Load() && isClosed(c.work.idle()) {
			<-c.closed
		}
	}
}

// isInsideWork reports whether the caller is inside a callback, where waiting for callbacks would deadlock.
func (c *Client) isInsideWork(ctx context.Context) bool {
	hasWork := func(l *lease) bool { return l.hasWork.Load() }
	return slices.ContainsFunc(c.holdsAround(ctx), hasWork) || c.goroutines.isInsideWork()
}

// stopWork ends all calls and the contexts of all holds. It returns the leases that were active.
func (c *Client) stopWork() []*lease {
	c.stopCalls(ErrClosed)
	leases := c.leasesInForce()
	for _, l := range leases {
		for _, member := range l.currentMembers() {
			_ = member.lose(LostClosed, nil) // Otherwise its reason would be the end of the session.
		}
		_ = l.lose(LostClosed, nil)
	}
	return leases
}

// finishShutdownInBackground takes only the deadline from ctx, which the shutdown itself may have ended.
func (c *Client) finishShutdownInBackground(ctx context.Context, leases []*lease) {
	deadline, hasDeadline := ctx.Deadline()
	if !hasDeadline {
		deadline = time.Now().Add(workWait)
	}
	go func() {
		ctx, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline)
		defer cancel()
		if err := c.finishShutdown(ctx, leases); err != nil {
			c.warn(withoutPrefix(err))
		}
	}()
}

func (c *Client) finishShutdown(ctx context.Context, leases []*lease) error {
	defer close(c.closed)
	defer c.disconnect()
	if err := c.awaitWork(ctx, leases); err != nil {
		return fmt.Errorf("holdfast: work is still running, so its locks stay held until their leases expire: %w", err)
	}
	for _, l := range leases {
		l.startRelease(unfinished)
	}
	return nil
}

func (c *Client) awaitWork(ctx context.Context, leases []*lease) error {
	renewing, stopRenewing := context.WithCancel(ctx)
	defer stopRenewing()
	for _, l := range leases {
		if l.spec.session == nil {
			c.spawn(func() { l.renewUntilReleased(renewing) })
		}
	}
	return await(ctx, c.work.idle())
}

// renewUntilReleased keeps the lock held while a closed client's callbacks finish.
func (l *lease) renewUntilReleased(ctx context.Context) {
	now, ttl := l.client.now, l.grant.TTL.duration()
	for due := l.renewalDue(); now.sleep(ctx, due) == nil && !isClosed(l.released); {
		due = now() + ttl/3
		_ = l.renew(ctx, now()+ttl) // The work has been told to stop already.
	}
}

func (c *Client) disconnect() {
	defer time.AfterFunc(releaseWait, func() { c.stopBackground(ErrClosed) }).Stop()
	<-c.active.idle()
	c.stopBackground(ErrClosed)
	c.connections.close()
}

// await returns nil if done is closed, even if ctx has ended too.
func await(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
	case <-ctx.Done():
	}
	if isClosed(done) {
		return nil
	}
	return contextError(ctx)
}

func isClosed(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}

// A group counts running tasks. Unlike sync.WaitGroup, it lets a task start at any time during a wait.
type group struct {
	mu      sync.Mutex
	running int
	done    chan struct{}
}

func (g *group) begin() (end func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.running++; g.running == 1 {
		g.done = make(chan struct{})
	}
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.running--; g.running == 0 {
			close(g.done)
		}
	}
}

// idle returns a channel that is closed as soon as no task runs.
func (g *group) idle() <-chan struct{} {
	end := g.begin() // Keeps the channel from being replaced.
	defer end()
	return g.done
}
