package holdfast

import (
	"context"
	"io"
	"net/http"
	"time"
)

const (
	probeEvery = 2 * time.Second
	// probeMissExpiry is how long a probe that timed out lengthens the next one.
	probeMissExpiry = 10 * time.Second
)

// probeTimeouts has the timeouts of a probe's requests, by the number of consecutive probes that timed out. The first
// probe tries twice, because its connection may be stale. Later probes leave more time for a slow TLS handshake.
var probeTimeouts = [][]time.Duration{{firstTryTimeout, firstTryTimeout}, {2 * firstTryTimeout}, {tryTimeoutMax}}

// probeMisses counts the consecutive probes that timed out, at any node.
type probeMisses struct {
	count  int
	expiry time.Duration
}

// probe reports whether a node is ready. All waiters on that node share the result.
func (c *Client) probe(ctx context.Context, index int64) bool {
	n := c.nodes[index]
	select {
	case n.probing <- struct{}{}:
		defer func() { <-n.probing }()
	case <-ctx.Done():
		return false
	}
	if c.now() >= n.probeExpiry {
		serves := c.isReady(ctx, index)
		if ctx.Err() != nil {
			return false
		}
		n.serves, n.probeExpiry = serves, c.now()+probeEvery/2
	}
	return n.serves
}

func (c *Client) isReady(ctx context.Context, index int64) bool {
	misses := 0
	if recent := c.probeMisses.Load(); recent != nil && c.now() < recent.expiry {
		misses = min(recent.count, len(probeTimeouts)-1)
	}
	var ready, timedOut bool
	for _, timeout := range probeTimeouts[misses] {
		if ready, timedOut = c.askReadiness(ctx, index, timeout); ready {
			c.probeMisses.Store(nil)
			return true
		}
	}
	if timedOut {
		c.probeMisses.Store(&probeMisses{misses + 1, c.now() + probeMissExpiry})
	}
	return false
}

func (c *Client) askReadiness(ctx context.Context, index int64, timeout time.Duration) (ready, timedOut bool) {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	response, err := c.send(limited, index, request{path: "/readyz", purpose: forProbe})
	if err != nil {
		return false, limited.Err() != nil && ctx.Err() == nil
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, response.Body) // Lets the connection be used again.
	// A proxy that does not forward this path says nothing about the node.
	return response.StatusCode < http.StatusInternalServerError, false
}
