package main

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// retryPause is how long an application waits after its client has given up on a call.
const retryPause = time.Second

// A shape describes the clients of a fleet. Each waiter waits for a different holder's lock.
type shape struct {
	holders, waiters, locksEach int
	usesRedis                   bool
}

func holdersOnly(size int) shape { return shape{holders: (size + 1) / 2, locksEach: 1} }
func pairs(size int) shape       { return shape{holders: (size + 1) / 2, waiters: size / 2, locksEach: 1} }
func doublePairs(size int) shape { return pairs(2 * size) }
func manyLocks(size int) shape   { return shape{holders: max(1, size/20), locksEach: 20} }

func redisPairs(size int) shape {
	s := pairs(size)
	s.usesRedis = true
	return s
}

// A locker is one client, with its own connections.
type locker interface {
	// lock waits for a lock.
	lock(name string) (lease, error)
	// warmUp opens the connections that a holder would otherwise open at its first renewal.
	warmUp() error
}

type lease interface {
	// keep returns when the lease is lost.
	keep()
	timeLeft() time.Duration
}

// A fleet is a set of independent clients with the same list of endpoints. They never release their locks. A holder that
// loses its lease waits for the lock again, so the load does not fall when leases are lost.
type fleet struct {
	cluster *cluster
	shape   shape
	host    string
	ttl     time.Duration

	members []*health // The holders, and then the waiters.
	crowd   []*health // The clients that a fault has added.

	firstLeases sync.Map     // The leases from before the fault, by lock name.
	lost        atomic.Int64 // Of firstLeases.
	lostAgain   atomic.Int64 // Of the leases that replaced them.
	gaveUp      atomic.Int64
}

// start returns when all holders have their locks, and all waiters are waiting.
func (f *fleet) start() error {
	for range f.shape.holders + f.shape.waiters {
		f.members = append(f.members, &health{})
	}
	// Starting must not be a storm itself, so each client gets the time for four connections. Rounding up to whole
	// renewal intervals spreads the renewals evenly.
	cost := f.cluster.options.ConnectionCost
	ramp := 4 * max(cost.Node, cost.Generator) * time.Duration(f.shape.holders*f.shape.locksEach+f.shape.waiters)
	ramp = ramp.Truncate(f.ttl/3) + f.ttl/3
	began := time.Now()
	if err := spread(f.shape.holders, 64, ramp, f.startPair); err != nil {
		return err
	}
	err := waitFor(func() error {
		if _, failing := recoveryOf(f.members, began); failing > 0 {
			return fmt.Errorf("%d clients are failing before the fault", failing)
		}
		return f.checkTable()
	})
	if lost := f.lost.Load(); lost > 0 {
		return fmt.Errorf("%d leases were lost before the fault; use an idle machine or fewer clients", lost)
	}
	return err
}

// startPair starts a holder and its waiter, if it has one.
func (f *fleet) startPair(i int) error {
	holder, err := f.newLocker(f.members[i])
	if err != nil {
		return err
	}
	name := func(lock int) string { return fmt.Sprintf("fleet-%d-%d", i, lock) }
	for lock := range f.shape.locksEach {
		held, err := holder.lock(name(lock))
		if err != nil {
			return err
		}
		f.firstLeases.Store(name(lock), held)
		go func() {
			held.keep()
			f.lost.Add(1)
			f.contend(holder, name(lock))
		}()
	}
	if i < f.shape.waiters {
		waiter, err := f.newLocker(f.members[f.shape.holders+i])
		if err != nil {
			return err
		}
		go f.contend(waiter, name(0))
	}
	return holder.warmUp()
}

func (f *fleet) newLocker(h *health) (locker, error) {
	if f.shape.usesRedis {
		return &redisLocker{fleet: f, health: h}, nil
	}
	return newGoLocker(f, h)
}

func (f *fleet) contend(client locker, name string) {
	for {
		if held, err := client.lock(name); err != nil {
			f.gaveUp.Add(1)
			time.Sleep(retryPause)
		} else {
			held.keep()
			f.lostAgain.Add(1)
		}
	}
}

func (f *fleet) leastTimeLeft() time.Duration {
	least := f.ttl
	for _, held := range f.firstLeases.Range {
		least = min(least, held.(lease).timeLeft())
	}
	return least
}

// checkTable checks that the cluster has all the fleet's locks and waiters. It asks a node that no fault leaves stopped.
func (f *fleet) checkTable() error {
	n, locks := f.cluster.nodes[len(f.cluster.nodes)-1], f.shape.holders*f.shape.locksEach
	if f.shape.usesRedis {
		return n.expect("redis_keys", locks)
	}
	return errors.Join(n.expect("locks_held", locks), n.expect("waiters", f.shape.waiters))
}
