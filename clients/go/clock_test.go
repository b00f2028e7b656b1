package holdfast

import (
	"testing"
	"time"
)

func TestClockCountsASuspensionAndNeverGoesBack(t *testing.T) {
	var monotonic, wall time.Duration
	now := countingJumps(func() (time.Duration, time.Duration) { return monotonic, wall })
	for _, step := range []struct{ monotonic, wall, want int64 }{{1, 1, 1}, {0, 60, 61}, {1, -3600, 62}, {0, 30, 92}} {
		monotonic += time.Duration(step.monotonic) * time.Second
		wall += time.Duration(step.wall) * time.Second
		if got := now(); got != time.Duration(step.want)*time.Second {
			t.Fatalf("got %v after %+v", got, step)
		}
	}
}
