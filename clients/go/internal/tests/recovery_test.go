package tests

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"

	"holdfast.example/holdfast"
)

// A panickingLog counts its messages, and panics for each.
type panickingLog struct{ messages atomic.Int64 }

func (l *panickingLog) Write([]byte) (int, error) {
	l.messages.Add(1)
	panic("the log is full")
}

func TestPanickingLoggerInterruptsNeitherALossNorARelease(t *testing.T) {
	t.Parallel()
	var log panickingLog
	s := newScene(t, connect(t, holdfast.WithLogger(slog.New(slog.NewTextHandler(&log, nil)))), connect(t))

	stopping, stop := context.WithCancel(s.ctx)
	defer stop()
	ok(t, errorOf(s.locks.Once(stopping, s.name, patience, func(ctx context.Context, _ *holdfast.Held) error {
		stop()
		<-ctx.Done()
		return nil
	}, hour)))

	held := s.lock(hour)
	s.force(held)
	is(t, held.Release(s.ctx), holdfast.ErrLost)
	same(t, log.messages.Load(), 2)
}
