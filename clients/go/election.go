package holdfast

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"iter"
	"slices"
)

// Leadership is held by an election's leader. Its context is cancelled when leadership ends. [Held.Release] resigns.
type Leadership struct{ *Held }

// Leader is the leader of an election, as others see it. Its Fence is 0 if there is no leader.
type Leader struct {
	Owner string          `json:"owner"`
	Fence int64           `json:"fence"`
	Value json.RawMessage `json:"value"`
}

// Campaign waits like [Client.Lock] until this candidate leads. The value is public: any JSON of at most 1024 bytes.
//
// Without [Wait], it fails once an outage lasts six times the client's timeout. [Client.Lead] retries indefinitely.
func (c *Client) Campaign(ctx context.Context, name string, value any, options ...Option) (*Leadership, error) {
	withValue := func(s *spec) (err error) {
		s.fields["value"], err = frozenJSON("the value", value)
		return err
	}
	held, err := c.lock(ctx, election, []string{name}, slices.Concat(options, []Option{withValue}))
	if err != nil {
		return nil, err
	}
	return &Leadership{held}, nil
}

// Lead runs work whenever this candidate is the leader. The context passed to work is cancelled when ctx is done or
// leadership is lost, and Lead only resigns after work returns. It campaigns again after a loss or an outage.
//
// If work returns without losing leadership, Lead returns its result. Otherwise, Lead returns an error when ctx is
// done, the client is closed, or the cluster rejects the campaign. The leader's value is null until you call
// [Leadership.Proclaim].
func (c *Client) Lead(ctx context.Context, name string, work func(context.Context, *Leadership) error, options ...Option) error {
	defer c.beginWork()()
	for {
		lead, err := c.Campaign(ctx, name, nil, options...)
		switch {
		case err == nil:
			err = lead.run(ctx, func(ctx context.Context, _ *Held) error { return work(ctx, lead) })
			wasStoppedInVain := lead.lease.isHandOverRefused.Load() && (err == nil || errors.Is(err, context.Canceled))
			if wasStoppedInVain {
				_ = c.now.sleep(ctx, c.now()+pauseMax)
			} else if !errors.Is(lead.Err(), ErrLost) {
				return err
			}
		case ctx.Err() != nil:
			return contextError(ctx)
		case isOutage(err):
			c.warn("retrying the campaign", "lock", name, "error", err)
			_ = c.now.sleep(ctx, c.now()+pauseMax) // The next campaign reports the end of ctx.
		default:
			return err
		}
	}
}

// isOutage reports whether a campaign failed only because responses were missing or late.
func isOutage(err error) bool {
	if lost := (*LostError)(nil); errors.As(err, &lost) {
		return lost.Reason == LostDeadline || lost.Reason == LostExpired
	}
	return errors.Is(err, ErrUnreachable) && !errors.Is(err, ErrAccessDenied)
}

// Proclaim changes the leader's value.
func (l *Leadership) Proclaim(ctx context.Context, value any) error {
	text, err := frozenJSON("the value", value)
	if err != nil {
		return err
	}
	return l.send(ctx, "/proclaim", "value", text)
}

func (l *Leadership) send(ctx context.Context, action, field string, value any) error {
	if err := l.Err(); err != nil {
		return err
	}
	c := l.lease.client
	ctx, leave := c.enter(ctx)
	defer leave()
	req := request{path: namedPath("elections", l.Name(), action), body: map[string]any{"token": l.lease.token, field: value}}
	result := call(ctx, c.retries(), req, func(response *Grant) bool { return response.Fence == l.Fence() })
	return c.tell(l.lease.loseIfRefused(result.err))
}

// Leader returns the current leader of an election.
func (c *Client) Leader(ctx context.Context, name string) (Leader, error) {
	return readLeader(ctx, c.retries(), name)
}

func readLeader(ctx context.Context, r *retries, name string) (Leader, error) {
	if err := checkName(name); err != nil {
		return Leader{}, err
	}
	type election struct {
		Name   string
		Leader Leader
	}
	response, err := read(ctx, r, namedPath("elections", name, ""), func(e *election) bool { return e.Name == name })
	if err != nil {
		return Leader{}, err
	}
	return response.Leader, nil
}

// Observe yields the current leader, and then each change of leader or value. It may skip a leader that was replaced
// immediately. The last item is an error, at the latest when ctx ends. After the first item, it tolerates an
// outage like [Watcher.Next].
func (c *Client) Observe(ctx context.Context, name string) iter.Seq2[Leader, error] {
	return func(yield func(Leader, error) bool) {
		watcher, err := c.Watch(ctx, name, Exact())
		if err != nil {
			yield(Leader{}, err)
			return
		}
		defer watcher.Close()
		last := Leader{Fence: -1}
		for r := c.retries(); err == nil; r = c.retriesAfterContact() {
			var leader Leader
			if leader, err = readLeader(ctx, r, name); err != nil {
				break
			}
			if (leader.Fence != last.Fence || !bytes.Equal(leader.Value, last.Value)) && !yield(leader, nil) {
				return
			}
			last = leader
			_, err = watcher.Next()
		}
		yield(Leader{}, err)
	}
}
