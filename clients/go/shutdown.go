package holdfast

import (
	"context"
	"fmt"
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

// Shutdown ends all calls and the contexts of all holds. It keeps renewing until the functions of [Client.Do],
// [Client.Once] and [Client.Lead] have returned. Then it releases all holds and sessions, which takes at most 3 s, and
// closes the connections.
//
// If ctx ends while work still runs, the remaining leases run out instead, and the error wraps that of ctx. The client
// does not know the work under a plain [Client.Lock], so stop that first. Further calls only wait for the first.
func (c *Client) Shutdown(ctx context.Context) error {
	if c.closing.Swap(true) {
		return await(ctx, c.closed)
	}
	defer close(c.closed)
	defer c.disconnect()
	c.stopCalls(ErrClosed)
	leases := c.leasesInForce()
	if err := c.stopWork(ctx, leases); err != nil {
		return fmt.Errorf("holdfast: work still runs, so its locks stay taken until their leases end: %w", err)
	}
	for _, l := range leases {
		l.startRelease(unfinished)
	}
	return nil
}

func (c *Client) stopWork(ctx context.Context, leases []*lease) error {
	renewing, stopRenewing := context.WithCancel(ctx)
	defer stopRenewing()
	for _, l := range leases {
		_ = l.lose(LostClosed, nil)
		if l.spec.session == nil {
			c.spawn(func() { l.renewUntilReleased(renewing) })
		}
	}
	return await(ctx, c.work.idle())
}

// renewUntilReleased keeps others out while the work of a closed client stops.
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

// A group counts running tasks. Unlike with a sync.WaitGroup, one may begin while somebody waits.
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
