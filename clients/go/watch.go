package holdfast

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// silenceMax is longer than the 15 s between a node's heartbeats.
const silenceMax = 20 * time.Second

// An Event is a change of a lock.
type Event struct {
	// Kind is "queued", "left", "acquired", "released", "expired", "forced", "handed_over" or "changed". "reset" means
	// that events were missed: read the state again.
	Kind     string          `json:"event"`
	Seq      uint64          `json:"seq"`
	Name     string          `json:"name"`
	Owner    string          `json:"owner"`
	Fence    int64           `json:"fence"`
	Mode     string          `json:"mode"`
	Slots    []int           `json:"slots"`
	Cause    string          `json:"cause"`
	Metadata json.RawMessage `json:"metadata"`
	// Done is set when a hold with [Every] ends, and says whether that hold completed its run.
	Done *bool `json:"done,omitempty"`
}

// A WatchOption is a setting for [Client.Watch].
type WatchOption func(query url.Values)

// Since begins after the event with this number, instead of now.
func Since(seq uint64) WatchOption {
	return func(query url.Values) { query.Set("since", strconv.FormatUint(seq, 10)) }
}

// Exact watches the lock with exactly this name, instead of a prefix.
func Exact() WatchOption {
	return func(query url.Values) {
		query.Set("name", query.Get("prefix"))
		query.Del("prefix")
	}
}

// A Watcher reads events in their order. When its node fails, it continues at another one without gaps or duplicates.
// One goroutine may read it, and any may close it.
type Watcher struct {
	client *Client
	ctx    context.Context
	close  func()
	query  url.Values
	stream *stream // Nil between two nodes.
}

type stream struct {
	node   int64
	lines  *bufio.Scanner
	hangUp context.CancelFunc
}

// Watch follows the locks whose names begin with the prefix, until ctx ends or the watcher is closed. The watcher gets
// every event that happens after Watch has returned.
func (c *Client) Watch(ctx context.Context, prefix string, options ...WatchOption) (*Watcher, error) {
	w := &Watcher{client: c, query: url.Values{"prefix": {prefix}}}
	for _, option := range options {
		option(w.query)
	}
	w.ctx, w.close = endWith(ctx, c.calls)
	if err := w.connect(c.retries()); err != nil {
		w.Close()
		return nil, c.tell(err)
	}
	return w, nil
}

// Next waits for an event. It fails with [ErrUnreachable] once an outage lasts six times the client's timeout, and may
// then be called again.
func (w *Watcher) Next() (Event, error) {
	for pauses := w.client.retries(); ; {
		if err := w.connect(w.client.retriesAfterContact()); err != nil {
			return Event{}, w.client.tell(err)
		}
		event, err := w.read()
		if err == nil {
			return event, nil
		}
		w.stream.hangUp()
		node := w.stream.node
		w.stream, pauses.until = nil, forever
		if err := pauses.after(w.ctx, node, &failure{error: err}); err != nil {
			return Event{}, w.client.tell(err)
		}
	}
}

// All yields the results of [Watcher.Next]. The last item is an error.
func (w *Watcher) All() iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		for {
			if event, err := w.Next(); !yield(event, err) || err != nil {
				return
			}
		}
	}
}

// Close ends the watch. A pending [Watcher.Next] returns [context.Canceled].
func (w *Watcher) Close() { w.close() }

func (w *Watcher) connect(r *retries) error {
	ctx := withCallStart(w.ctx)
	for w.ctx.Err() == nil {
		if w.stream != nil {
			return nil
		}
		node := w.client.current.Load()
		err := w.open(ctx, node, r.patience())
		if f := asFailure(err); f != nil {
			err = r.after(w.ctx, node, f)
		}
		if err != nil {
			return err
		}
	}
	return contextError(w.ctx)
}

func (w *Watcher) open(ctx context.Context, node int64, timeout time.Duration) error {
	ctx, hangUp := context.WithCancel(ctx)
	timer := time.AfterFunc(timeout, hangUp)
	defer timer.Stop()
	response, err := w.client.send(ctx, node, request{path: "/v1/events?" + w.query.Encode()})
	if err == nil && response.StatusCode == http.StatusOK &&
		strings.HasPrefix(response.Header.Get("Content-Type"), "text/event-stream") {
		if seq, err := strconv.ParseUint(response.Header.Get("Holdfast-Seq"), 10, 64); err == nil && !w.query.Has("since") {
			Since(seq)(w.query)
		}
		context.AfterFunc(ctx, func() { _ = response.Body.Close() })
		w.stream = &stream{node, bufio.NewScanner(response.Body), hangUp}
		return nil
	}
	defer hangUp()
	if err == nil {
		err = decode(response, new(any))
	}
	if ctx.Err() != nil {
		return &failure{error: errNoResponse, noEffect: true}
	} else if err == nil {
		return &failure{error: errors.New("the response is not an event stream"), noEffect: true}
	}
	return err
}

// read returns the next whole server-sent event, and notes where to continue.
func (w *Watcher) read() (Event, error) {
	silence := time.AfterFunc(silenceMax, w.stream.hangUp)
	defer silence.Stop()
	var id, data string
	for lines := w.stream.lines; lines.Scan(); silence.Reset(silenceMax) {
		switch field, value, _ := strings.Cut(lines.Text(), ":"); {
		case field == "id":
			id = strings.TrimSpace(value)
		case field == "data":
			data += value + "\n"
		case lines.Text() == "":
			var event Event
			if data != "" {
				if err := json.Unmarshal([]byte(data), &event); err != nil {
					return Event{}, fmt.Errorf("an event is malformed: %w", err)
				}
			}
			if seq, err := strconv.ParseUint(id, 10, 64); err == nil {
				Since(seq)(w.query)
			}
			if id, data = "", ""; event.Kind != "" {
				return event, nil
			}
		}
	}
	return Event{}, io.ErrUnexpectedEOF
}
