package main

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"
)

// An event that takes longer than lateAfter from its request to a watcher is late.
const lateAfter = 500 * time.Millisecond

var errWrongEvent = errors.New("a stream skipped an event without a reset, repeated one, or sent a wrong one")

var processStart = time.Now()

// timestamp returns a string for an owner or a value, from which a reader computes the delay of the event.
func timestamp() string { return fmt.Sprint("sent-", time.Since(processStart).Microseconds()) }

// An eventReader follows and checks one stream. It does not parse the events' JSON, so that it is faster than the node.
type eventReader struct {
	query       string
	name        []byte   // If set, each event's data must contain it.
	kinds       []string // If set, the events must have these kinds in turn.
	seesAll     bool     // No event is filtered out, so the ids must be consecutive.
	bufferBytes int

	mu       sync.Mutex
	conn     *conn
	position int // The last id. It is only valid if isPlaced.
	isPlaced bool
	turn     int // The index of the next event's kind, or -1 after a reset.
	stopped  bool
	failure  error
	tally
}

// A tally describes what one or more readers have received.
type tally struct {
	delivered, resets, resumed int
	skipped                    int // The ids that resets skipped, including those of other locks.
	longestDelay               time.Duration
	lastLateAt                 time.Time
}

func newLockReader(name string, kinds ...string) *eventReader {
	return &eventReader{query: "name=" + name, name: fmt.Appendf(nil, `"name":%q`, name), kinds: kinds}
}

// open starts the stream, after the reader's position if it has one.
func (r *eventReader) open(n *node) (*bufio.Reader, error) {
	c, err := dial(localDialer, n.address(localHost, clientPort), nil)
	if err != nil {
		return nil, err
	}
	size, path := cmp.Or(r.bufferBytes, kib), "/v1/events?"+r.query
	c.reader = bufio.NewReaderSize(c.Conn, size)
	if r.isPlaced {
		path += fmt.Sprint("&since=", r.position)
	}
	response, err := c.get(path)
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil || r.stopped {
		return nil, errors.Join(err, c.Close(), errors.New("cannot open a stream"))
	}
	if r.conn = c; r.isPlaced {
		r.resumed++
	} else {
		r.position, err = strconv.Atoi(response.Header.Get("Holdfast-Seq"))
		r.isPlaced = true
	}
	return bufio.NewReaderSize(response.Body, min(size, 4*kib)), err
}

// follow reads until the reader is stopped or gets a wrong event. It resumes the stream if the node ends it.
func (r *eventReader) follow(n *node, lines *bufio.Reader) {
	for {
		if lines != nil {
			err := r.read(lines)
			_ = r.conn.Close()
			if errors.Is(err, errWrongEvent) {
				r.mu.Lock()
				r.failure, r.stopped = err, true
				r.mu.Unlock()
			}
		}
		time.Sleep(time.Second)
		r.mu.Lock()
		stopped := r.stopped
		r.mu.Unlock()
		if stopped {
			return
		}
		lines, _ = r.open(n)
	}
}

func (r *eventReader) read(lines *bufio.Reader) error {
	var kind []byte // A heartbeat has only an id.
	var id int
	for {
		line, err := lines.ReadSlice('\n')
		if err != nil {
			return err
		}
		field, value, _ := bytes.Cut(line[:len(line)-1], []byte(": "))
		switch string(field) {
		case "event":
			kind = append(kind[:0], value...)
			continue
		case "id":
			if id, err = strconv.Atoi(string(value)); len(kind) > 0 && err == nil {
				continue
			}
		case "data":
		default:
			continue
		}
		if err != nil || !r.accept(kind, id, value) {
			return fmt.Errorf("%w: %q with id %d follows id %d for %q: %s", errWrongEvent, kind, id, r.position, r.query, value)
		}
		kind = kind[:0]
	}
}

// accept records an event, a reset or a heartbeat, unless it is wrong.
func (r *eventReader) accept(kind []byte, id int, data []byte) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch gap := id - r.position; {
	case gap < 0:
		return false
	case string(kind) == "reset":
		r.resets, r.skipped, r.turn = r.resets+1, r.skipped+gap, -1
	case len(kind) == 0:
		if r.seesAll && gap > 0 {
			return false
		}
	case gap == 0 || r.seesAll && gap > 1 || !bytes.Contains(data, r.name) || !r.takeTurn(kind):
		return false
	default:
		r.delivered++
		if r.name != nil {
			r.recordDelay(data)
		}
	}
	r.position = id
	return true
}

func (r *eventReader) takeTurn(kind []byte) bool {
	for i, want := range r.kinds {
		if string(kind) == want && (r.turn == i || r.turn < 0) {
			r.turn = (i + 1) % len(r.kinds)
			return true
		}
	}
	return len(r.kinds) == 0
}

func (r *eventReader) recordDelay(data []byte) {
	_, rest, _ := bytes.Cut(data, []byte(`"sent-`))
	digits, _, _ := bytes.Cut(rest, []byte(`"`))
	// A release repeats the owner, and so the time, of its acquire.
	if len(digits) == 0 || bytes.Contains(data, []byte(`"event":"released"`)) {
		return
	}
	sent, _ := strconv.Atoi(string(digits))
	delay := time.Since(processStart) - time.Duration(sent)*time.Microsecond
	if r.longestDelay = max(r.longestDelay, delay); delay > lateAfter {
		r.lastLateAt = time.Now()
	}
}

type eventReaders []*eventReader

// startReaders returns when all streams are open.
func startReaders(n *node, count int, newReader func(i int) *eventReader) (eventReaders, error) {
	readers := make(eventReaders, count)
	return readers, forEach(count, 16, func(i int) error {
		r := newReader(i)
		lines, err := r.open(n)
		if readers[i] = r; err == nil {
			r.resumed = 0
			go r.follow(n, lines)
		}
		return err
	})
}

// incomplete counts the readers that are still waiting for some of their events. After a reset, only a reader that
// sees all events knows how many it has missed.
func (readers eventReaders) incomplete(events func(i int) int) (count int) {
	for i, r := range readers {
		r.mu.Lock()
		if r.failure == nil && (r.resets == 0 || r.seesAll) && r.delivered+r.skipped < events(i) {
			count++
		}
		r.mu.Unlock()
	}
	return count
}

// finish waits for the remaining events and stops the readers. It fails if one got too few or too many.
func (readers eventReaders) finish(events func(i int) int) (tally, error) {
	missing := waitFor(func() error {
		if count := readers.incomplete(events); count > 0 {
			return fmt.Errorf("%d watchers got neither all their events nor a reset", count)
		}
		return nil
	})
	total, err := readers.stop()
	for i, r := range readers {
		r.mu.Lock()
		if err == nil && r.delivered > events(i) {
			err = fmt.Errorf("%w: %d events instead of %d for %q", errWrongEvent, r.delivered, events(i), r.query)
		}
		r.mu.Unlock()
	}
	return total, cmp.Or(err, missing)
}

// stop closes the streams. It fails if a reader got a wrong event.
func (readers eventReaders) stop() (total tally, err error) {
	for _, r := range readers {
		r.mu.Lock()
		r.stopped, err = true, cmp.Or(err, r.failure)
		_ = r.conn.Close()
		total.delivered += r.delivered
		total.resets += r.resets
		total.resumed += r.resumed
		total.skipped += r.skipped
		total.longestDelay = max(total.longestDelay, r.longestDelay)
		if r.lastLateAt.After(total.lastLateAt) {
			total.lastLateAt = r.lastLateAt
		}
		r.mu.Unlock()
	}
	return total, err
}
