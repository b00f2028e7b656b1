package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"
)

const (
	burstOwner = "dead-host"
	burstPath  = "/v1/events?prefix=watched-"
	// Events that have not arrived after burstTimeout count as missed.
	burstTimeout = 90 * time.Second
)

var errOutOfOrder = errors.New("the stream was reset, or skipped or repeated an event")

// measureBurst revokes many locks in one command, while many watchers at the leader read the events.
func measureBurst(c *cluster, o options) (result, error) {
	readers, locks := make([]eventReader, o.watcherCount(3000)), scaled(o, 3000)
	if err := acquireWatchedLocks(c, locks); err != nil {
		return result{}, err
	}
	renewer, err := startRenewer(c)
	if err != nil {
		return result{}, err
	}
	deadline := time.Now().Add(burstTimeout)
	if err := forEach(len(readers), 16, func(i int) error { return readers[i].open(c, deadline) }); err != nil {
		return result{}, err
	}
	var reading sync.WaitGroup
	for i := range readers {
		reading.Go(func() { readers[i].follow(c, locks, deadline) })
	}
	before, err := c.counters()
	if err != nil {
		return result{}, err
	}
	generator, began := monitorCore(o.GeneratorCore), time.Now()
	var seconds float64
	renewals, err := renewer.during(func() error {
		err := runCommand(o.Binary, "force-release-all", burstOwner,
			"--reason", "benchmark", "--by", "bench", "--timeout", "1m", "--endpoints", c.url(c.nodes[0], localHost))
		if err == nil {
			reading.Wait()
			seconds = time.Since(began).Seconds()
		}
		return err
	})
	if err != nil {
		return result{}, err
	}
	after, err := c.counters()
	var delivered, resumed int
	for _, r := range readers {
		delivered, resumed = delivered+r.delivered, resumed+r.resumed
	}
	return oneRow("A burst of events",
		text("Watchers", "%d", len(readers)),
		text("Locks", "%d", locks),
		text("Duration (s)", "%.1f", seconds),
		text("Events delivered/s", "%.0f", float64(delivered)/seconds),
		text("Events missed", "%d", len(readers)*locks-delivered),
		text("Streams resumed", "%d", resumed),
		text("Renewals completed", "%d (%.0f/s)", renewals.Completed, float64(renewals.Completed)/seconds),
		text("Slowest renewal (ms)", "%.0f", milliseconds(renewals.Slowest)),
		text("Elections", "%d", after.term-before.term),
		generator(),
	), err
}

func acquireWatchedLocks(c *cluster, count int) error {
	clients, err := c.openPool(clientPort, publishers)
	if err != nil {
		return err
	}
	return forEach(count, publishers, func(i int) error {
		return clients.use(func(c *conn) error {
			_, err := c.acquire(fmt.Sprint("watched-", i), burstOwner)
			return err
		})
	})
}

// An eventReader checks that a stream's ids are consecutive, as they must be while no other lock has events. It does
// not parse the events' JSON, so that it is faster than the node.
type eventReader struct {
	conn      *conn
	lines     *bufio.Reader
	position  int // The id of the last event, or zero before the first connection.
	delivered int
	resumed   int
}

func (r *eventReader) open(c *cluster, deadline time.Time) (err error) {
	if r.conn != nil {
		_ = r.conn.Close()
	}
	if r.conn, err = c.dialLeader(clientPort); err != nil {
		return err
	}
	if err := r.conn.SetDeadline(deadline); err != nil {
		return err
	}
	r.conn.reader = bufio.NewReaderSize(r.conn.Conn, 32*kib)
	path := burstPath
	if r.position > 0 {
		path += fmt.Sprint("&since=", r.position)
	}
	response, err := r.conn.get(path)
	if err != nil {
		return err
	}
	r.lines = bufio.NewReader(response.Body)
	if r.position == 0 {
		r.position, err = strconv.Atoi(response.Header.Get("Holdfast-Seq"))
	}
	return err
}

// follow reads count events, and resumes the stream if the node ends it. It gives up at the first gap.
func (r *eventReader) follow(c *cluster, count int, deadline time.Time) {
	err := r.read(count)
	for err != nil && !errors.Is(err, errOutOfOrder) && time.Now().Before(deadline) {
		time.Sleep(time.Second)
		if err = r.open(c, deadline); err == nil {
			r.resumed++
			err = r.read(count)
		}
	}
}

func (r *eventReader) read(count int) error {
	isEvent := false // A heartbeat has only an id.
	for r.delivered < count {
		line, err := r.lines.ReadSlice('\n')
		if err != nil {
			return err
		}
		if kind, found := bytes.CutPrefix(line, []byte("event: ")); found {
			if isEvent = string(kind) == "forced\n"; !isEvent {
				return errOutOfOrder
			}
		} else if digits, found := bytes.CutPrefix(line, []byte("id: ")); found {
			want := r.position
			if isEvent {
				want++
			}
			if id, err := strconv.Atoi(string(digits[:len(digits)-1])); err != nil || id != want {
				return errOutOfOrder
			}
			r.delivered += want - r.position
			r.position, isEvent = want, false
		}
	}
	return nil
}
