package holdfast

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// closeWait is how long Close waits for its releases.
const closeWait = 3 * time.Second

// A Client talks to one cluster. Make one for your program: it is safe for concurrent use, and connects at its first
// call. When a node fails, it repeats the call at the next one.
type Client struct {
	nodes       []*node
	current     atomic.Int64 // The index of the node that gets the next request.
	connections *connections
	now         clock
	timeout     time.Duration
	longPoll    time.Duration
	logger      *slog.Logger
	parties     parties
	enclosing   []Grant // The holds of the `holdfast lock` commands that this process runs under.

	calls          context.Context // Ends when Close begins.
	stopCalls      context.CancelCauseFunc
	background     context.Context // Ends when Close stops waiting for releases.
	stopBackground context.CancelCauseFunc

	mu     sync.Mutex
	leases map[*lease]struct{} // Those in force.
	active int                 // Calls and goroutines that Close waits for.
	idle   sync.Cond
}

// New returns a client for the cluster in HOLDFAST_ENDPOINTS, with the credentials in HOLDFAST_CERTS and
// HOLDFAST_API_KEY or HOLDFAST_API_KEY_FILE. It checks the settings and reads their files, but does not connect.
func New(options ...ClientOption) (*Client, error) {
	s, err := newSettings(options)
	if err != nil {
		return nil, err
	}
	c := &Client{
		now: s.clock, timeout: s.timeout, longPoll: s.longPoll, logger: s.logger,
		parties:   parties{label: s.label(), byGoroutine: map[string]*party{}},
		enclosing: enclosingHolds(s.getenv("HOLDFAST_HOLDS")),
		leases:    map[*lease]struct{}{},
	}
	if c.nodes, err = s.nodes(); err != nil {
		return nil, err
	}
	if c.connections, err = newConnections(&s); err != nil {
		return nil, err
	}
	c.idle.L = &c.mu
	c.calls, c.stopCalls = context.WithCancelCause(context.Background())
	c.background, c.stopBackground = context.WithCancelCause(context.Background())
	return c, nil
}

// Close ends all calls, releases all holds and sessions, and closes the connections. Stop the work under the locks
// first. Close waits at most 3 s for the cluster; what is not released by then runs out with its lease. The error is
// always nil.
func (c *Client) Close() error {
	c.stopCalls(ErrClosed)
	for _, l := range c.leasesInForce() {
		_ = l.lose(LostClosed, nil)
		l.startRelease(unfinished)
	}
	defer time.AfterFunc(closeWait, func() { c.stopBackground(ErrClosed) }).Stop()
	c.mu.Lock()
	for c.active > 0 {
		c.idle.Wait()
	}
	c.mu.Unlock()
	c.stopBackground(ErrClosed)
	c.connections.close()
	return nil
}

// RenewAll renews all holds and sessions now, so that a loss shows at once and not at the next regular renewal.
// Programs need not call it. A loss is reported by its hold; the error is about renewals without an answer.
func (c *Client) RenewAll(ctx context.Context) error {
	ctx, leave := c.enter(ctx)
	defer leave()
	var failures []error
	for _, l := range c.leasesInForce() {
		if l.spec.session == nil {
			if err := l.renew(ctx, c.now()+c.timeout); err != nil && l.err() == nil {
				failures = append(failures, err)
			}
		}
	}
	return errors.Join(failures...)
}

// enter begins a user's call. Close ends the returned context, and waits for leave.
func (c *Client) enter(ctx context.Context) (_ context.Context, leave func()) {
	c.addActive(1)
	ctx, cancel := endWith(ctx, c.calls)
	return ctx, func() {
		cancel()
		c.addActive(-1)
	}
}

// spawn starts a goroutine that Close waits for.
func (c *Client) spawn(task func()) {
	c.addActive(1)
	go func() {
		defer c.addActive(-1)
		task()
	}()
}

func (c *Client) addActive(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.active += n; c.active == 0 {
		c.idle.Broadcast()
	}
}

func (c *Client) leasesInForce() []*lease {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.leases))
}

func (c *Client) warn(message string, args ...any) {
	cmp.Or(c.logger, slog.Default()).Warn("holdfast: "+message, args...)
}

// endWith returns a child of ctx that also ends with the other context, and with its cause.
func endWith(ctx, other context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	follow := func() { cancel(context.Cause(other)) }
	stop := context.AfterFunc(other, follow)
	if other.Err() != nil {
		follow()
	}
	return ctx, func() {
		stop()
		cancel(nil)
	}
}
