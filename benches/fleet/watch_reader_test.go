package main

import (
	"bufio"
	"errors"
	"io"
	"strings"
	"testing"
)

func event(kind, id, name string) string {
	return "event: " + kind + "\nid: " + id + "\ndata: {\"name\":\"" + name + "\"}\n\n"
}

// A streamTest continues a stream whose first event is an acquire of the lock "a" with id 8.
type streamTest struct {
	rest      string
	delivered int
	err       error
}

func (test streamTest) check(t *testing.T, name string, r *eventReader) {
	r.position = 7
	err := r.read(bufio.NewReader(strings.NewReader(event("acquired", "8", "a") + test.rest)))
	if !errors.Is(err, test.err) || r.delivered != test.delivered {
		t.Errorf("%s: got %d events and %v, want %d and %v", name, r.delivered, err, test.delivered, test.err)
	}
}

func TestAWatcherOfAllLocksAcceptsAGapOnlyAfterAReset(t *testing.T) {
	for name, test := range map[string]streamTest{
		"complete":                {":\nid: 8\n\n" + event("forced", "9", "b"), 2, io.EOF},
		"gap":                     {event("forced", "10", "b"), 1, errWrongEvent},
		"duplicate":               {event("forced", "8", "b"), 1, errWrongEvent},
		"reset":                   {event("reset", "20", "") + event("forced", "21", "b"), 2, io.EOF},
		"heartbeat past an event": {":\nid: 9\n\n", 1, errWrongEvent},
	} {
		test.check(t, name, &eventReader{seesAll: true})
	}
}

func TestAWatcherOfOneLockAcceptsOnlyItsEventsInTurn(t *testing.T) {
	for name, test := range map[string]streamTest{
		"complete":        {":\nid: 11\n\n" + event("released", "15", "a"), 2, io.EOF},
		"skipped release": {event("acquired", "15", "a"), 1, errWrongEvent},
		"another lock":    {event("released", "15", "ab"), 1, errWrongEvent},
		"earlier id":      {event("released", "7", "a"), 1, errWrongEvent},
		"reset":           {event("reset", "20", "") + event("acquired", "25", "a"), 2, io.EOF},
	} {
		test.check(t, name, newLockReader("a", "acquired", "released"))
	}
}
