package main

import (
	"bufio"
	"errors"
	"io"
	"strings"
	"testing"
)

func TestOnlyConsecutiveEventsCountAsDelivered(t *testing.T) {
	event := func(kind, id string) string { return "event: " + kind + "\nid: " + id + "\ndata: {}\n\n" }
	for name, test := range map[string]struct {
		rest      string
		delivered int
		err       error
	}{
		"complete":                {":\nid: 8\n\n" + event("forced", "9"), 2, nil},
		"ended":                   {"", 1, io.EOF},
		"gap":                     {event("forced", "10"), 1, errOutOfOrder},
		"duplicate":               {event("forced", "8"), 1, errOutOfOrder},
		"reset":                   {event("reset", "9"), 1, errOutOfOrder},
		"heartbeat past an event": {":\nid: 9\n\n", 1, errOutOfOrder},
	} {
		r := eventReader{position: 7, lines: bufio.NewReader(strings.NewReader(event("forced", "8") + test.rest))}
		if err := r.read(2); !errors.Is(err, test.err) || r.delivered != test.delivered {
			t.Errorf("%s: got %d events and %v, want %d and %v", name, r.delivered, err, test.delivered, test.err)
		}
	}
}
