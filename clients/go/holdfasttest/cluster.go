// Package holdfasttest provides an in-memory Holdfast cluster for unit tests.
//
// Its clients are real [holdfast.Client] values, so your code needs no interface. It supports queues, fencing tokens,
// shared locks, permits with slots, multi-lock acquires, scheduled jobs, sessions, elections and events. It has
// no access policy or deadlock detection between waiters. Leases do not expire by themselves: use [Cluster.Lose].
// It does not parse cron schedules, and treats each as an interval of a minute.
package holdfasttest

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"holdfast.example/holdfast"
	"holdfast.example/holdfast/internal/fake"
)

// A Cluster is safe for concurrent use. It opens no port and no file.
type Cluster struct {
	mu          sync.Mutex
	table       table
	changed     chan struct{} // Closed and replaced at each change of the table.
	unreachable bool
	following   time.Time // Up to when the table has followed the clock. Zero without FollowClock.
	clients     []*holdfast.Client
}

// NewCluster returns a cluster without locks. Close it at the end of the test.
func NewCluster() *Cluster {
	return &Cluster{table: newTable(), changed: make(chan struct{})}
}

// Client returns a new client of the cluster. It ignores the environment, logs nothing, and has a timeout of 1 s,
// unless the options say otherwise. It panics if an option is invalid.
func (c *Cluster) Client(options ...holdfast.ClientOption) *holdfast.Client {
	start := time.Now()
	client, err := holdfast.New(slices.Concat([]holdfast.ClientOption{
		holdfast.WithoutEnvironment(),
		holdfast.WithEndpoints("http://holdfasttest.invalid"),
		holdfast.WithTransport(fake.Transport{RoundTripper: transport{c}}),
		holdfast.WithClock(func() time.Duration { return time.Since(start) }), // testing/synctest fakes this one.
		holdfast.WithTimeout(time.Second),
		holdfast.WithLongPoll(570 * time.Second), // A waiter loses its place if its request ends during an outage.
		holdfast.WithLogger(slog.New(slog.DiscardHandler)),
	}, options)...)
	if err != nil {
		panic(err)
	}
	c.update(func() { c.clients = append(c.clients, client) })
	return client
}

// Hold lets another owner take a lock, until you release the result. It panics if the lock is busy.
func (c *Cluster) Hold(name, owner string, options ...holdfast.Option) *holdfast.Held {
	held, err := c.Client().TryLock(context.Background(), name, append(slices.Clip(options), holdfast.Owner(owner))...)
	if err != nil {
		panic(err)
	}
	return held
}

// Lose revokes all holds of a lock, as an operator would. Their contexts are cancelled before it returns, unless the
// cluster is unreachable. It panics if the lock is not held.
func (c *Cluster) Lose(name string) {
	var holders []*attempt
	c.update(func() {
		holders = c.table.holders(name)
		for _, holder := range holders {
			c.table.end(holder, forced)
		}
	})
	if len(holders) == 0 {
		panic(fmt.Sprintf("holdfasttest: lock %q is not held", name))
	}
	c.eachClient(renewAll)
}

// Advance moves the cluster's clock, which otherwise stands still. This affects periods, lock delays, and minimum and
// maximum hold times.
func (c *Cluster) Advance(d time.Duration) {
	c.update(func() { c.table.now += d.Milliseconds() })
	c.eachClient(renewAll)
}

// FollowClock lets the cluster's time also pass with [time.Now], which testing/synctest fakes.
func (c *Cluster) FollowClock() {
	c.update(func() { c.following = time.Now() })
}

// SetReachable begins or ends an outage. During one, calls fail with [holdfast.ErrUnreachable] after their timeout,
// and holds are lost at their deadline.
func (c *Cluster) SetReachable(reachable bool) {
	c.update(func() { c.unreachable = !reachable })
}

// Close closes all clients of the cluster.
func (c *Cluster) Close() {
	c.SetReachable(true)
	c.eachClient(func(client *holdfast.Client) { _ = client.Close() })
}

func renewAll(client *holdfast.Client) {
	_ = client.RenewAll(context.Background()) // It fails only in an outage.
}

func (c *Cluster) eachClient(visit func(*holdfast.Client)) {
	c.mu.Lock()
	clients := slices.Clone(c.clients)
	c.mu.Unlock()
	for _, client := range clients {
		visit(client)
	}
}

func (c *Cluster) update(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.following.IsZero() {
		passed := time.Since(c.following).Truncate(time.Millisecond)
		c.following = c.following.Add(passed)
		c.table.now += passed.Milliseconds()
		c.table.grantWaiters()
	}
	change()
	c.table.grantWaiters()
	close(c.changed)
	c.changed = make(chan struct{})
}

// await returns when the condition holds or ctx ends. The condition runs under the mutex.
func (c *Cluster) await(ctx context.Context, condition func() bool) {
	for ctx.Err() == nil {
		c.mu.Lock()
		done, changed := condition(), c.changed
		c.mu.Unlock()
		if done {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}
