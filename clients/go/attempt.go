package holdfast

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"
)

const (
	// resendMargin is how late a resend may be and still keep its place in the queue. A frozen process leaves the
	// queue after that.
	resendMargin = 10 * time.Second
	// overlap is how long a long poll stays open after its replacement is sent.
	overlap = 5 * time.Second
	// waitGrace is extra time after a wait ends, for the node's timeout response to arrive.
	waitGrace = time.Second
	// timeoutsAfterContact is the longest outage, in client timeouts, that an unlimited wait, a watcher or an observer
	// tolerates once it has reached the cluster. A campaign tolerates such an outage from the start.
	timeoutsAfterContact = 6
)

var errSuccessorDue = errors.New("the waiting request must be sent again")

// An attempt acquires a lock, retrying across nodes and with new tokens as needed.
//
// Waiting uses long polling. The request is sent again with the same token before a load balancer would time it out, or
// when its node is no longer ready. The previous request stays open briefly, because closing it would give up the
// waiter's place in the queue. Only the response to the newest request is used.
type attempt struct {
	client         *Client
	spec           *spec
	token          string
	waitEnd, limit time.Duration
	inDoubt        bool // Whether the cluster may have a hold or a wait under the token.
	mayWait        bool // Whether it has a permit to wait in the cluster.
	hasBegun       bool // Whether its context was alive at its start.
	hadContact     bool
	failing        bool
}

type granted = outcome[grantResponse]

// acquire returns an active lease. After an error, the attempt leaves no hold or waiter in the cluster.
func (c *Client) acquire(ctx context.Context, s *spec) (*lease, error) {
	values := ctx
	ctx, leave := c.enterWithSession(ctx, s)
	defer leave()
	a := &attempt{client: c, spec: s, waitEnd: c.now() + s.wait, hasBegun: ctx.Err() == nil}
	a.limit = max(a.waitEnd+waitGrace, c.now()+c.timeout)
	result := a.runWithinLimits(ctx)
	l := newLease(values, c, s, a.token)
	if result.err == nil {
		if result.err = l.begin(ctx, result.response, result.sent); result.err == nil {
			return l, nil
		}
	}
	_ = l.end(ErrReleased)
	if a.inDoubt && s.kind != session {
		awaitBriefly(l.startRelease(abandoned))
	}
	return nil, c.tell(a.explain(ctx, result.err))
}

// enterWithSession is like enter, but the end of the lock's session also cancels the returned context.
func (c *Client) enterWithSession(ctx context.Context, s *spec) (_ context.Context, leave func()) {
	ctx, leaveClient := c.enter(ctx)
	if s.session == nil {
		return ctx, leaveClient
	}
	_ = s.session.err() // Ends its context if its deadline is over.
	ctx, cancel := endWith(ctx, s.session.context().Context)
	return ctx, func() {
		cancel()
		leaveClient()
	}
}

// interruption returns the error for a call whose client is closed or whose session has ended, and nil otherwise.
func (c *Client) interruption(s *spec) error {
	switch {
	case c.calls.Err() != nil:
		return ErrClosed
	case s.session != nil && s.session.err() != nil:
		return &LostError{Name: s.name(), Reason: LostSession}
	default:
		return nil
	}
}

func (a *attempt) run(ctx context.Context) granted {
	if ctx.Err() != nil {
		return granted{err: contextError(ctx)}
	}
	pauses := a.client.retries()
	pauses.until = a.limit
	for {
		a.token = rand.Text()
		result := a.askWithToken(ctx)
		code := refusalCode(result.err)
		var unreachable *UnreachableError
		a.inDoubt = code == "" && (!errors.As(result.err, &unreachable) || unreachable.MayHaveHappened || a.hadContact)
		var refusal *RefusedError
		if code == "limit_conflict" && errors.As(result.err, &refusal) && a.client.now() < a.limit &&
			a.spec.adoptLimit(refusal.problem) {
			continue
		}
		if !a.startsOver(code) {
			return result
		}
		if err := pauses.sleep(ctx, 0); err != nil {
			return granted{err: err}
		}
	}
}

func (a *attempt) startsOver(code string) bool {
	switch now := a.client.now(); code {
	case "lease_expired", "lease_released": // The response with the grant was lost, and the hold has ended since.
		return now+pauseMax < a.limit
	case "wait_timeout", "queue_full":
		return now < a.waitEnd
	default:
		return false
	}
}

func (a *attempt) askWithToken(ctx context.Context) granted {
	c, r := a.client, a.client.retries()
	r.until, ctx = a.limit, withCallStart(ctx)
	hangUpOlder := func() {}
	defer func() { hangUpOlder() }()
	for {
		index, sent := c.current.Load(), c.now()
		var wait time.Duration
		if a.mayWait {
			wait = min(max(a.waitEnd-sent, 0), c.longPoll+resendMargin)
		}
		timeout := tryTimeoutMax // The probes find a frozen node.
		if wait <= probeEvery {
			timeout = r.patience()
		}
		req, usable, deadline := a.spec.acquire(a.token, wait), a.spec.ownGrant(a.token), min(sent+wait+timeout, a.limit)
		open, hangUp := context.WithCancel(ctx)
		responded := make(chan granted, 1)
		c.spawn(func() {
			defer hangUp()
			response, err := try(open, c, index, req, deadline, usable)
			responded <- granted{response, sent, err}
		})
		result := a.supervise(open, responded, index, sent, wait, hangUpOlder)
		if open.Err() == nil {
			hangUpOlder()
			hangUpOlder = hangUp
		}
		if f := asFailure(result.err); f != nil && ctx.Err() == nil {
			if result.err = a.afterFailure(ctx, r, index, f); result.err == nil {
				continue
			}
		}
		if !errors.Is(result.err, errSuccessorDue) {
			return result
		}
	}
}

// supervise returns when the request finishes or must be replaced. The open context ends with the request.
func (a *attempt) supervise(
	open context.Context, responded <-chan granted, index int64, sent, wait time.Duration, hangUpOlder func(),
) granted {
	c, successorDue := a.client, forever
	if wait > c.longPoll {
		successorDue = sent + c.longPoll
	}
	for wait > 0 && c.now.sleep(open, min(c.now()+probeEvery, successorDue)) == nil {
		if c.now() >= sent+overlap {
			hangUpOlder()
		}
		serves := c.probe(open, index)
		if open.Err() != nil {
			break
		}
		if !serves {
			return granted{err: &failure{error: errors.New("the node is not ready")}}
		}
		a.hadContact, a.failing = true, false
		if c.now() >= successorDue {
			return granted{err: errSuccessorDue}
		}
	}
	return <-responded
}

func (a *attempt) afterFailure(ctx context.Context, r *retries, index int64, f *failure) error {
	now, patience := a.client.now(), a.client.timeout
	if a.hadContact || a.spec.kind == election {
		patience *= timeoutsAfterContact
	}
	if !a.failing && a.hadContact && now >= a.limit { // The node is ready, but did not end the wait in time.
		return &BusyError{Name: a.spec.name(), TimedOut: true}
	}
	if !a.failing && a.spec.wait == forever {
		r.until = now + patience
	}
	a.failing = true
	return r.after(ctx, index, f)
}

// explain converts an attempt's error to the matching public error type.
func (a *attempt) explain(ctx context.Context, err error) error {
	s, code := a.spec, refusalCode(err)
	if lossByCode[code] == LostSession && s.session != nil {
		_ = s.session.lose(LostExpired, nil)
	}
	if interruption := a.client.interruption(s); interruption != nil {
		return interruption
	}
	var refusal *RefusedError
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded) && a.hasBegun && code == "" && s.wait > 0:
		return a.nameHolder(ctx)
	case lossByCode[code] != "":
		return &LostError{Name: s.name(), Reason: lossByCode[code]}
	case code == "" || !errors.As(err, &refusal):
		return err
	}
	p := refusal.problem
	switch code {
	case "held", "wait_timeout", "queue_full":
		return &BusyError{cmp.Or(p.Name, s.name()), p.Holder.Holder, p.QueueLength, p.Delay.duration(), s.wait > 0, p.Holder.ExpiresIn.duration()}
	case "deadlock":
		return &DeadlockError{p.Cycle, "release these locks, and take them together with LockMany"}
	case "already_done":
		return &AlreadyDoneError{s.name(), p.Owner, p.Fence, p.NextIn.duration()}
	default:
		return err
	}
}

// nameHolder adds the current holder to the error when a wait reaches the context's deadline.
func (a *attempt) nameHolder(ctx context.Context) error {
	brief, cancel := context.WithTimeout(context.WithoutCancel(ctx), briefly/4)
	defer cancel()
	for _, name := range a.spec.names {
		if lock, err := a.client.Get(brief, name); err == nil && len(lock.Holders) > 0 {
			busy := &BusyError{Name: name, Holder: lock.Holders[0], QueueLength: lock.QueueLength, TimedOut: true}
			return fmt.Errorf("%w: %w", busy, contextError(ctx))
		}
	}
	return contextError(ctx)
}
