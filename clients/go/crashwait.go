package holdfast

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"
)

const (
	crashWaitMargin    = 2 * time.Second
	crashWaitMax       = time.Minute
	holderReadPauseMin = 100 * time.Millisecond
	holderReadPauseMax = 2 * time.Second
)

// defaultWait is the wait of OnSchedule and Once, unless a later [Wait] replaces it.
func defaultWait(s *spec) error {
	s.wait, s.isWaitDefault = 0, true
	return nil
}

// takeAfterCrash tries the lock, and then tries once more, unless the holder turns out to be alive. Otherwise, the
// retry of a crashed job would find the dead process's lease, skip the job and report success. A renewal proves that
// the holder is alive, so a holder renews early.
func (c *Client) takeAfterCrash(ctx context.Context, s spec) (*Held, error) {
	if minHold, _ := s.fields["min_hold_ms"].(millis); minHold > 0 || c.isFake {
		return c.take(ctx, &s)
	}
	ttl, _ := s.fields["ttl_ms"].(millis)
	s.renewsEarly = s.session == nil && newWaitLimit(ctx, &s).coversLease(ttl.duration())
	first := s // An attempt writes its owner into the spec.
	held, err := c.take(ctx, &first)
	var busy *BusyError
	if !errors.As(err, &busy) {
		return held, err
	}
	limit := newWaitLimit(ctx, &s)
	if !c.isWorthWaiting(s.name(), busy, limit) {
		return nil, busy
	}
	isAlive, err := c.watchHolders(ctx, &s, busy.Holder.Fence, limit)
	if err != nil {
		return nil, err
	}
	if isAlive && busy.Delay == 0 {
		return nil, busy
	}
	return c.take(ctx, &s)
}

// A waitLimit decides which leases and lock-delays a call waits for.
type waitLimit struct {
	blockedMax time.Duration
	// No response includes a holder's lock-delay, but the holder runs the same job with the same options.
	delay time.Duration
}

func newWaitLimit(ctx context.Context, s *spec) waitLimit {
	limit := crashWaitMax
	// A job that took over just before the deadline would have no time left.
	if deadline, hasDeadline := ctx.Deadline(); hasDeadline {
		limit = min(limit, max(time.Until(deadline), 0))
	}
	delay, _ := s.fields["delay_ms"].(millis)
	return waitLimit{limit - crashWaitMargin, delay.duration()}
}

func (w waitLimit) coversLease(left time.Duration) bool { return left+w.delay <= w.blockedMax }

func (c *Client) isWorthWaiting(name string, busy *BusyError, limit waitLimit) bool {
	if busy.Delay > limit.blockedMax {
		return false
	}
	if busy.Holder.Fence == 0 {
		return busy.Holder.Owner == "" // A holder without a fence is a Redis key.
	}
	return limit.coversLease(busy.leaseLeft) && !c.holds(name, busy.Holder.Fence)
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

// watchHolders waits until each holder that is worth waiting for has renewed or is gone, and any lock-delay has ended.
// It returns true if there were such holders and all are alive. The limit only selects the holders, and does not end
// the wait, because a lease stands still during an outage.
func (c *Client) watchHolders(ctx context.Context, s *spec, blocker int64, limit waitLimit) (bool, error) {
	ctx, leave := c.enterWithSession(ctx, s)
	defer leave()
	began := c.now()
	var watched watchedHolders
	for {
		lock, err := c.readLeases(ctx, s.name())
		if err == nil {
			if watched == nil {
				watched = selectHolders(lock, blocker, limit)
			}
			present, renewed := watched.observe(lock)
			if renewed == present && lock.Delay == 0 {
				return len(watched) > 0 && present == len(watched), nil
			}
			now := c.now()
			err = c.now.sleep(ctx, now+min(max((now-began)/4, holderReadPauseMin), holderReadPauseMax))
		}
		if err != nil {
			return false, c.tell(cmp.Or(c.interruption(s), err))
		}
	}
}

// lockLeases is the part of a lock's state that shows whether its holders are alive.
type lockLeases struct {
	Name    string `json:"name"`
	Delay   millis `json:"delay_ms"`
	Holders []struct {
		Fence     int64  `json:"fence"`
		Held      millis `json:"held_ms"`
		ExpiresIn millis `json:"expires_in_ms"`
	} `json:"holders"`
}

func (c *Client) readLeases(ctx context.Context, name string) (*lockLeases, error) {
	r := c.retries()
	r.outlastsRateLimit = true
	return read(ctx, r, namedPath("locks", name, ""), func(lock *lockLeases) bool { return lock.Name == name })
}

// watchedHolders detects renewals in successive reads of a lock. Its keys are fences.
type watchedHolders map[int64]*watchedHolder

type watchedHolder struct {
	leaseEnd   millis // Counted from the grant. It is 0 until a read has shown it.
	hasRenewed bool
}

func selectHolders(lock *lockLeases, blocker int64, limit waitLimit) watchedHolders {
	watched := watchedHolders{}
	if blocker != 0 {
		watched[blocker] = &watchedHolder{}
	}
	for _, holder := range lock.Holders {
		if limit.coversLease(holder.ExpiresIn.duration()) {
			watched[holder.Fence] = &watchedHolder{}
		}
	}
	return watched
}

// observe returns how many of the watched holders still hold the lock, and how many of those have renewed.
func (w watchedHolders) observe(lock *lockLeases) (present, renewed int) {
	for _, holder := range lock.Holders {
		known := w[holder.Fence]
		if known == nil {
			continue
		}
		present++
		// The sum also grows while an expired hold waits for its removal.
		if end := holder.Held + holder.ExpiresIn; holder.ExpiresIn > 0 {
			known.hasRenewed = known.hasRenewed || known.leaseEnd > 0 && end > known.leaseEnd
			known.leaseEnd = end
		}
		if known.hasRenewed {
			renewed++
		}
	}
	return present, renewed
}
