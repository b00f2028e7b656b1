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

	"holdfast.example/holdfast/internal/fake"
)

// A Client talks to one cluster. Create one and share it: it is safe for concurrent use, and connects on first use.
// When a node fails, the client retries the request on the next one.
type Client struct {
	nodes       []*node
	current     atomic.Int64 // The index of the node that gets the next request.
	probeMisses atomic.Pointer[probeMisses]
	connections *connections
	now         clock
	timeout     time.Duration
	longPoll    time.Duration
	logger      *slog.Logger
	limits      *limits
	label       string // The first part of each default owner.
	goroutines  goroutines
	enclosing   []Grant // The holds of the `holdfast lock` commands that this process runs under.
	isFake      bool    // Whether the cluster is that of holdfasttest, whose holders never crash.

	calls          context.Context // Ends when Close begins.
	stopCalls      context.CancelCauseFunc
	background     context.Context // Ends when Close stops waiting for releases.
	stopBackground context.CancelCauseFunc

	work    group // The calls of Do, OnSchedule, Once and Lead.
	active  group // The client's own calls and goroutines.
	closing atomic.Bool
	closed  chan struct{}

	mu     sync.Mutex
	leases map[*lease]struct{} // The active leases.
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
		limits:     newLimits(descriptorLimit()),
		label:      s.label(),
		goroutines: goroutines{holds: map[goroutineKey][]*lease{}, workDepth: map[string]int{}, sawClose: map[string]bool{}},
		closed:     make(chan struct{}),
		enclosing:  enclosingHolds(s.getenv("HOLDFAST_HOLDS")),
		leases:     map[*lease]struct{}{},
	}
	_, c.isFake = s.transport.(fake.Transport)
	if c.nodes, err = s.nodes(); err != nil {
		return nil, err
	}
	if c.connections, err = newConnections(&s, c.nodes); err != nil {
		return nil, err
	}
	c.calls, c.stopCalls = context.WithCancelCause(context.Background())
	c.background, c.stopBackground = context.WithCancelCause(context.Background())
	return c, nil
}

// RenewAll renews all holds and sessions now, to detect losses before the next scheduled renewal. Applications do not
// need to call it. Each hold reports its own loss; the returned error covers other renewal failures.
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
	return c.tell(errors.Join(failures...))
}

// enter registers a public API call. Close cancels the returned context and waits until leave is called.
func (c *Client) enter(ctx context.Context) (_ context.Context, leave func()) {
	end := c.active.begin()
	ctx, cancel := endWith(ctx, c.calls)
	return ctx, func() {
		cancel()
		end()
	}
}

// spawn starts a goroutine that Close waits for.
func (c *Client) spawn(task func()) {
	end := c.active.begin()
	go func() {
		defer end()
		task()
	}()
}

func (c *Client) leasesInForce() []*lease {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.leases))
}

// warn ignores a panic in the application's handler, which would otherwise interrupt a renewal or a release.
func (c *Client) warn(message string, args ...any) {
	defer func() { _ = recover() }()
	cmp.Or(c.logger, slog.Default()).Warn("holdfast: "+message, args...)
}

// endWith returns a child of ctx that is also cancelled when other is, with the same cause.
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
