package holdfast

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/url"
	"time"
)

const (
	// A node responds within 5 s whatever happens to the cluster. A frozen one does not, so the first try is shorter.
	firstTryTimeout = time.Second
	tryTimeoutMax   = 6 * time.Second
	firstPause      = 20 * time.Millisecond
	pauseMax        = 500 * time.Millisecond
)

type node struct {
	url         string
	host        string
	user        *url.Userinfo
	probing     chan struct{} // A mutex that a context can interrupt. It guards the fields below.
	probeExpiry time.Duration
	serves      bool
}

// retries tracks the timeouts, pauses and failures of one call.
type retries struct {
	client          *Client
	purpose         purpose
	tryBegan        time.Duration // A lower bound on when the current request started.
	until           time.Duration
	timeout         time.Duration
	pause, pauseMax time.Duration
	failures        []error // By node.
	mayHaveHappened bool
	renewing        *lease // The lease whose deadline is until, if any.

	isRead            bool // Whether the request changes nothing, even if it arrives.
	outlastsRateLimit bool // Whether each "rate_limited" restarts the timeout.
}

// retries returns the retry state for an ordinary request.
func (c *Client) retries() *retries {
	return &retries{
		client: c, until: c.now() + c.timeout, timeout: firstTryTimeout, pause: firstPause, pauseMax: pauseMax,
		failures: make([]error, len(c.nodes)), tryBegan: c.now(),
	}
}

// retriesAfterContact returns the retry state for a watcher or an observer that has reached the cluster before.
func (c *Client) retriesAfterContact() *retries {
	r := c.retries()
	r.until = c.now() + timeoutsAfterContact*c.timeout
	return r
}

// patience is how long to wait for a node before the next one is asked. A renewal gives it only a part of the
// remaining lease, so that a frozen node does not cost the lock.
func (r *retries) patience() time.Duration {
	left := r.until - r.client.now()
	if r.renewing != nil {
		return min(r.timeout, max(left/3, firstPause), left)
	}
	return min(r.timeout, left)
}

// after moves to the next node and pauses. It returns an error if no further try makes sense.
func (r *retries) after(ctx context.Context, index int64, f *failure) error {
	c := r.client
	// An earlier failure says more than a try that the deadline cut short.
	if c.now() < r.until || r.failures[index] == nil {
		r.failures[index] = fmt.Errorf("%s: %w", c.nodes[index].url, f.error)
	}
	r.mayHaveHappened = r.mayHaveHappened || !f.noEffect && !r.isRead
	if errors.Is(f, errNoResponse) {
		r.timeout = min(2*r.timeout, tryTimeoutMax) // The cluster may be slow.
	}
	if f.retryAfter == 0 {
		c.current.CompareAndSwap(index, (index+1)%int64(len(c.nodes)))
		// A failed lookup says nothing about the open connections, which cannot be replaced without DNS.
		if dnsErr := (*net.DNSError)(nil); !errors.As(f, &dnsErr) {
			r.resetLane(index)
		}
	} else if r.outlastsRateLimit {
		r.until = c.now() + f.retryAfter + c.timeout
	}
	unreachable, hopeless := &UnreachableError{MayHaveHappened: r.mayHaveHappened}, true
	for _, err := range r.failures {
		hopeless = hopeless && errors.Is(err, ErrAccessDenied)
		if err != nil {
			unreachable.Failures = append(unreachable.Failures, err)
		}
	}
	if r.renewing != nil {
		r.renewing.noteTrouble(unreachable)
	}
	if hopeless {
		return unreachable
	}
	if err := r.sleep(ctx, f.retryAfter); err != nil || c.now() < r.until {
		return err
	}
	return unreachable
}

func (r *retries) resetLane(index int64) {
	c := r.client
	now := c.now()
	pool, _ := c.connections.pool.get()
	pool.lane(r.purpose).reset(c.nodes[index].host, r.tryBegan, now)
	r.tryBegan = now
}

// sleep pauses longer each time and with jitter, so that clients that failed together do not retry together.
func (r *retries) sleep(ctx context.Context, atLeast time.Duration) error {
	pause := atLeast + r.pause/2 + rand.N(r.pause/2)
	r.pause = min(2*r.pause, r.pauseMax)
	return r.client.now.sleep(ctx, min(r.client.now()+pause, r.until))
}
