package holdfast

import (
	"context"
	"math"
	"sync"
	"time"
)

const (
	// forever is later than every deadline, and small enough to add to a time.
	forever = time.Duration(math.MaxInt64 / 4)
	// Go's timers stand still while the machine is suspended, so a sleeper reads the clock this often.
	clockCheckEvery = 250 * time.Millisecond
)

// A clock returns the time since a fixed moment. All deadlines of a client are readings of its clock.
type clock func() time.Duration

// limit returns a context that ends with the cause when the clock reaches the deadline.
func (now clock) limit(ctx context.Context, deadline time.Duration, cause error) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		if now.sleep(ctx, deadline) == nil {
			cancel(cause)
		}
	}()
	return ctx, func() { cancel(nil) }
}

// sleep returns nil when the clock reaches the deadline, or an error when ctx ends.
func (now clock) sleep(ctx context.Context, deadline time.Duration) error {
	timer := time.NewTimer(clockCheckEvery)
	defer timer.Stop()
	for ctx.Err() == nil {
		left := deadline - now()
		if left <= 0 {
			return nil
		}
		timer.Reset(min(left, clockCheckEvery))
		select {
		case <-timer.C:
		case <-ctx.Done():
		}
	}
	return contextError(ctx)
}

// portableClock is for systems whose monotonic clock may stop during a suspension, as on macOS.
func portableClock() clock {
	start := time.Now()
	return countingJumps(func() (monotonic, wall time.Duration) {
		now := time.Now()
		return now.Sub(start), now.Round(0).Sub(start)
	})
}

// countingJumps adds the forward jumps of the wall clock to the monotonic clock. It cannot tell a suspension from a
// clock that was set forward, so both shorten a lease. Nothing lengthens one.
func countingJumps(read func() (monotonic, wall time.Duration)) clock {
	const jumpMin = 10 * time.Millisecond
	var mu sync.Mutex
	var offset, jumps time.Duration
	return func() time.Duration {
		mu.Lock()
		defer mu.Unlock()
		monotonic, wall := read()
		if jump := wall - monotonic - offset; jump >= jumpMin {
			jumps += jump
		}
		offset = wall - monotonic
		return monotonic + jumps
	}
}
