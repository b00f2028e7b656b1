package holdfast_test

import (
	"context"
	"fmt"
	"sync"
	"time"

	"holdfast.example/holdfast"
	"holdfast.example/holdfast/holdfasttest"
)

// In your program, this is gocron.Lock of github.com/go-co-op/gocron/v2.
type Lock interface {
	Unlock(ctx context.Context) error
}

// locker is a gocron.Locker for jobs with this interval. The key is the job's name.
type locker struct {
	locks    *holdfast.Client
	interval time.Duration
}

func (l locker) Lock(ctx context.Context, key string) (Lock, error) {
	held, err := l.locks.TryLock(ctx, "gocron/"+key, holdfast.Every(l.interval))
	if err != nil {
		return nil, err
	}
	return run{held}, nil
}

type run struct{ held *holdfast.Held }

// Unlock completes the run, so that a machine whose tick comes a little later skips it.
func (r run) Unlock(ctx context.Context) error { return r.held.Complete(ctx) }

// elector is a gocron.Elector. It keeps the lead until its client is closed.
type elector struct {
	locks *holdfast.Client
	mu    sync.Mutex
	lead  *holdfast.Leadership
}

func (e *elector) IsLeader(ctx context.Context) (err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.lead == nil || e.lead.Err() != nil {
		e.lead, err = e.locks.Campaign(ctx, "gocron", nil, holdfast.Wait(0))
	}
	return err
}

// Pass a locker to gocron.WithDistributedLocker, or an elector to gocron.WithDistributedElector.
func Example_gocron() {
	cluster := holdfasttest.NewCluster()
	defer cluster.Close()
	ctx := context.Background()

	for _, machine := range []string{"a", "b"} {
		if lock, err := (locker{cluster.Client(), time.Hour}).Lock(ctx, "report"); err == nil {
			fmt.Println("the report runs on", machine)
			_ = lock.Unlock(ctx)
		}
	}

	a, b := &elector{locks: cluster.Client()}, &elector{locks: cluster.Client()}
	fmt.Println(a.IsLeader(ctx) == nil, b.IsLeader(ctx) == nil)
	cluster.Lose("gocron")
	fmt.Println(b.IsLeader(ctx) == nil, a.IsLeader(ctx) == nil)
	// Output:
	// the report runs on a
	// true false
	// true false
}
