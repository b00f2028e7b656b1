package holdfast

import (
	"context"
	"math"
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

func monotonicClock() clock {
	start := time.Now()
	return func() time.Duration { return time.Since(start) }
}
