package holdfast

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"
)

const responseBytesMax = 256 << 20

var errNoResponse = errors.New("no response in time")

// A request is a POST if it has a body, and a GET otherwise. Every request of the API is safe to retry.
type request struct {
	path     string
	body     map[string]any
	purpose  purpose
	calledAt *time.Duration // If set, the request reports the time since this reading of the client's clock.
}

// A purpose selects the connections and the limit of a request.
type purpose int

const (
	forOther purpose = iota
	forRenewal
	forRelease
	forProbe
)

// A failure is a try without a usable response. Another try may succeed.
type failure struct {
	error
	noEffect   bool
	retryAfter time.Duration
}

func (f *failure) Unwrap() error { return f.error }

func asFailure(err error) (f *failure) {
	errors.As(err, &f)
	return f
}

// problem is the body of an error response.
type problem struct {
	Code        string   `json:"code"`
	Detail      string   `json:"detail"`
	Name        string   `json:"name"`
	Holder      blocker  `json:"holder"`
	QueueLength int      `json:"queue_length"`
	Delay       millis   `json:"delay_ms"`
	Limit       int      `json:"limit"`
	Cycle       []string `json:"cycle"`
	Owner       string   `json:"owner"`
	Fence       int64    `json:"fence"`
	NextIn      millis   `json:"next_in_ms"`
	RetryAfter  millis   `json:"retry_after_ms"`
}

// A blocker is the holder in an error response.
type blocker struct {
	Holder
	ExpiresIn millis `json:"expires_in_ms"`
}

// millis is a duration as the API writes it.
type millis int64

// inMillis rounds up, so that no duration becomes shorter.
func inMillis(d time.Duration) millis { return millis((d + time.Millisecond - 1) / time.Millisecond) }

func (m millis) duration() time.Duration {
	return time.Duration(min(max(m, 0), inMillis(forever))) * time.Millisecond
}

// An outcome is the result of a request, and when that request was sent.
type outcome[T any] struct {
	response *T
	sent     time.Duration
	err      error
}

// call retries a request until usable accepts a response, the cluster rejects it, or r times out. An unresponsive node
// may just be slow, so its request stays open while the next node is tried. The first response wins.
func call[T any](ctx context.Context, r *retries, req request, usable func(*T) bool) outcome[T] {
	c, first := r.client, make(chan outcome[T], 1)
	release, err := c.callPermit(ctx, req.purpose, r.until)
	if err != nil {
		return outcome[T]{err: err}
	}
	defer release()
	r.purpose = req.purpose
	open, hangUp := context.WithCancel(withCallStart(ctx))
	defer hangUp()
	for {
		index, sent := c.current.Load(), c.now()
		deadline := min(sent+tryTimeoutMax, r.until)
		turn, endTurn := context.WithCancelCause(open)
		c.spawn(func() {
			response, err := try(open, c, index, req, deadline, usable)
			if asFailure(err) != nil {
				endTurn(err)
				return
			}
			select {
			case first <- outcome[T]{response, sent, err}:
				if open.Err() == nil {
					c.current.Store(index)
				}
				hangUp()
			default:
			}
		})
		_ = c.now.sleep(turn, sent+r.patience())
		endTurn(&failure{error: errNoResponse})
		var err error
		if f := asFailure(context.Cause(turn)); open.Err() == nil && f != nil {
			err = r.after(open, index, f)
		}
		switch {
		case len(first) > 0:
			return <-first
		case ctx.Err() != nil:
			return outcome[T]{err: contextError(ctx)}
		case err != nil:
			return outcome[T]{err: err}
		}
	}
}

// try sends one request. Its error is a *failure, a *RefusedError, or the context's error.
func try[T any](
	ctx context.Context, c *Client, index int64, req request, deadline time.Duration, usable func(*T) bool,
) (*T, error) {
	limited, cancel := c.now.limit(ctx, deadline, errNoResponse)
	defer cancel()
	response, wasGuess := new(T), func() bool { return false }
	if req.purpose != forOther {
		limited, wasGuess = c.connections.resolver.watchGuesses(limited, c.nodes[index].host)
	}
	raw, err := c.send(limited, index, req)
	if err == nil {
		err = decode(raw, response)
	}
	if wasGuess() {
		err = doubt(err)
	}
	switch {
	case err == nil && usable(response):
		return response, nil
	case err == nil:
		return nil, &failure{error: errors.New("the response does not match the request")}
	case ctx.Err() != nil:
		return nil, contextError(ctx)
	case limited.Err() != nil:
		return nil, &failure{error: errNoResponse}
	}
	return nil, err
}

// Only a cluster that knows the hold or session responds with these codes.
var proofOfCluster = []string{"lease_expired", "lease_released", "lease_forced", "session_expired"}

// doubt turns a rejection into a failed try if it could come from another cluster.
func doubt(err error) error {
	isRejection := refusalCode(err) != "" && asFailure(err) == nil
	if !isRejection || slices.Contains(proofOfCluster, refusalCode(err)) {
		return err
	}
	// The rejection is not wrapped, because callers would act on its code.
	return &failure{error: errors.New("the last known address may now belong to another cluster: " + err.Error()), noEffect: true}
}

func (c *Client) send(ctx context.Context, index int64, req request) (*http.Response, error) {
	method, body := http.MethodGet, new(bytes.Buffer)
	if req.body != nil {
		method = http.MethodPost
		if err := writeJSON(body, req.body); err != nil {
			return nil, invalid("%w", err)
		}
	}
	ctx = context.WithValue(ctx, purposeKey{}, req.purpose)
	message, err := http.NewRequestWithContext(ctx, method, c.nodes[index].url+req.path, body)
	if err != nil {
		return nil, invalid("%w", err)
	}
	if req.body != nil {
		message.Header.Set("Content-Type", "application/json")
	}
	if req.calledAt != nil {
		message.Header.Set("Holdfast-Elapsed-Ms", strconv.FormatInt((c.now()-*req.calledAt).Milliseconds(), 10))
	}
	if user := c.nodes[index].user; user != nil {
		password, _ := user.Password()
		message.SetBasicAuth(user.Username(), password)
	}
	response, err := c.connections.send(message)
	if err != nil {
		var op *net.OpError
		return nil, &failure{error: err, noEffect: errors.As(err, &op) && op.Op == "dial" || errors.Is(err, ErrAccessDenied)}
	}
	return response, nil
}

// writeJSON leaves <, > and & as they are, because the cluster limits the size of the text.
func writeJSON(to io.Writer, value any) error {
	encoder := json.NewEncoder(to)
	encoder.SetEscapeHTML(false)
	return encoder.Encode(value)
}

// decode reads a successful response into the target, and turns any other into an error.
func decode(response *http.Response, target any) error {
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, responseBytesMax))
	if err != nil {
		return &failure{error: err}
	}
	status := response.StatusCode
	if status == http.StatusOK && json.Unmarshal(body, target) == nil {
		return nil
	}
	var p problem
	if status < http.StatusBadRequest || json.Unmarshal(body, &p) != nil || p.Code == "" {
		return &failure{error: fmt.Errorf("not a valid Holdfast response: HTTP status %d", status)}
	}
	refusal := &RefusedError{Code: p.Code, Detail: p.Detail, problem: p}
	switch status {
	case http.StatusRequestTimeout, http.StatusTooManyRequests, http.StatusServiceUnavailable:
		return &failure{error: refusal, noEffect: true, retryAfter: p.RetryAfter.duration()}
	}
	if status >= http.StatusInternalServerError {
		return &failure{error: refusal}
	}
	return refusal
}

// namedPath puts "." and ".." into the query, because proxies remove them from a path.
func namedPath(collection, name, action string) string {
	if name == "." || name == ".." {
		return "/v1/" + collection + "/-" + action + "?name=" + name
	}
	return "/v1/" + collection + "/" + url.PathEscape(name) + action
}
