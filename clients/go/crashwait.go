package holdfast

import (
	"context"
	"errors"
	"slices"
	"time"
)

const (
	crashWaitMargin = 2 * time.Second
	crashWaitMax    = time.Minute
)

// defaultWait is the wait of Once, unless a later [Wait] replaces it.
func defaultWait(s *spec) error {
	s.wait, s.isWaitDefault = 0, true
	return nil
}

// takeAfterCrash tries the lock, and then waits once, for as long as a crashed holder could block it. Otherwise, the
// retry of a crashed job would find the dead process's lease, skip the job and report success.
func (c *Client) takeAfterCrash(ctx context.Context, s spec) (*Held, error) {
	first := s // An attempt writes its owner into the spec.
	held, err := c.take(ctx, &first)
	var busy *BusyError
	if !errors.As(err, &busy) {
		return held, err
	}
	if s.wait = c.crashWait(ctx, &s, busy); s.wait == 0 {
		return nil, busy
	}
	held, err = c.take(ctx, &s)
	if code := refusalCode(err); errors.Is(err, ErrDeadlock) || code == "quota_full" || code == "session_full" {
		return nil, busy // The wait was not allowed.
	}
	return held, err
}

// crashWait returns 0 if the call must not wait.
func (c *Client) crashWait(ctx context.Context, s *spec, busy *BusyError) time.Duration {
	minHold, _ := s.fields["min_hold_ms"].(millis)
	blocked := busy.Delay
	if fence := busy.Holder.Fence; fence != 0 {
		// The response does not include the holder's lock-delay, but the holder runs the same job with the same options.
		delay, _ := s.fields["delay_ms"].(millis)
		blocked = max(blocked, busy.leaseLeft+delay.duration())
	}
	wait := blocked + crashWaitMargin
	isRedisKey := busy.Holder.Fence == 0 && busy.Holder.Owner != ""
	// Reaching the deadline is an error, which a healthy run on another machine must not cause.
	deadline, hasDeadline := ctx.Deadline()
	isTooLong := wait > crashWaitMax || hasDeadline && wait >= time.Until(deadline)
	if minHold > 0 || isTooLong || isRedisKey || c.isFake || c.holds(s.name(), busy.Holder.Fence) {
		return 0
	}
	return wait
}

// holds reports whether the hold belongs to this client or to an enclosing `holdfast lock`. It compares fences instead
// of owners, because the crashed process may have had the same owner.
func (c *Client) holds(name string, fence int64) bool {
	grants := slices.Clone(c.enclosing)
	for _, l := range c.leasesInForce() {
		grants = append(grants, l.grant.Grants...)
	}
	return slices.ContainsFunc(grants, func(g Grant) bool { return g.Name == name && g.Fence == fence })
}
