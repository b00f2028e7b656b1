package main

import (
	"testing"
	"time"
)

func TestAFleetRecoversWithItsLastClient(t *testing.T) {
	var early, late health
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	expect := func(wantSecond int64, wantFailing int) {
		t.Helper()
		if got, failing := recoveryOf([]*health{&late, &early}, at(10)); got.Unix() != wantSecond || failing != wantFailing {
			t.Errorf("got second %d with %d failing, want %d with %d", got.Unix(), failing, wantSecond, wantFailing)
		}
	}
	early.succeed(at(9))
	late.succeed(at(9))
	expect(10, 2) // Responses from before the fault prove nothing.

	early.fail()
	early.succeed(at(11))
	late.succeed(at(12))
	late.fail()
	expect(11, 1)

	late.succeed(at(15))
	early.succeed(at(20))
	expect(15, 0)
}
