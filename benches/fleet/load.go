package main

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// A load is a set of clients that acquire and release their own locks. Each client has one connection.
type load struct {
	clients      int
	locks        int  // The clients divide the locks, and use them in turn. Zero gives each client one.
	pipeline     int  // The number of Redis commands that a client sends together. Zero selects HTTP.
	rate         int  // Requests per second. Zero sends them as fast as possible.
	viaFollowers bool // The clients connect to the followers instead of the leader.
	onlyRenews   bool // The clients keep their locks and renew them, which causes no events.
}

func loadLock(i int) string { return fmt.Sprint("busy-", i) }

// loadClients are the connected clients of a load.
type loadClients struct {
	load
	steps   []func() error // By lock. A step is a pair or a renewal.
	done    []int          // The completed steps, by lock.
	seconds float64        // How long the load ran.
}

func (l load) connect(c *cluster) (*loadClients, error) {
	port, nodes, newStep := clientPort, c.nodes[:1], l.httpStep
	if l.pipeline > 0 {
		port, newStep = redisPort, l.redisStep
	}
	if l.viaFollowers {
		nodes = c.nodes[1:]
	}
	l.locks = cmp.Or(l.locks, l.clients)
	l.clients = min(l.clients, l.locks)
	steps := make([]func() error, l.locks)
	return &loadClients{load: l, steps: steps, done: make([]int, l.locks)}, forEach(l.clients, 16, func(i int) error {
		connection, err := dial(localDialer, nodes[i%len(nodes)].address(localHost, port), c.tls)
		for lock := i; err == nil && lock < l.locks; lock += l.clients {
			steps[lock], err = newStep(connection, loadLock(lock))
		}
		return err
	})
}

func (l load) httpStep(c *conn, name string) (func() error, error) {
	if !l.onlyRenews {
		return func() error { return c.pair(name, timestamp()) }, nil
	}
	tokenBody, err := c.acquire(name, "bench")
	return func() error {
		return waitFor(func() error { return c.post("/v1/locks/"+name+"/renew", tokenBody) })
	}, err
}

// redisStep uses commands that are safe to retry. The other commands of a pipeline get locks of their own.
func (l load) redisStep(c *conn, name string) (func() error, error) {
	var acquire, renew, release []byte
	ttl := fmt.Sprint(time.Hour.Milliseconds())
	for range l.pipeline {
		acquire = appendCommand(acquire, "SET", name, rand.Text(), "NX", "PX", ttl)
		renew = appendCommand(renew, "PEXPIRE", name, ttl)
		release = appendCommand(release, "DEL", name)
		name += "+"
	}
	send := func(commands []byte) error {
		return waitFor(func() error { return c.pipeline(commands, l.pipeline) })
	}
	if l.onlyRenews {
		return func() error { return send(renew) }, send(acquire)
	}
	return func() error { return errors.Join(send(acquire), send(release)) }, nil
}

// runBeside runs the load for a period, and work at the same time. It returns the requests per second, without retries.
func (l *loadClients) runBeside(period time.Duration, work func() error) (float64, error) {
	worked := make(chan error)
	go func() { worked <- work() }()
	requestsPerStep := max(1, l.pipeline)
	if !l.onlyRenews {
		requestsPerStep *= 2
	}
	var requests atomic.Int64
	began := time.Now()
	err := forEach(l.clients, l.clients, func(client int) error {
		for lock := client; time.Since(began) < period; {
			earlier := requests.Add(int64(requestsPerStep))
			if l.rate > 0 {
				time.Sleep(time.Second*time.Duration(earlier)/time.Duration(l.rate) - time.Since(began))
			}
			if err := l.steps[lock](); err != nil {
				return err
			}
			l.done[lock]++
			if lock += l.clients; lock >= l.locks {
				lock = client
			}
		}
		return nil
	})
	l.seconds = time.Since(began).Seconds()
	return float64(requests.Load()) / l.seconds, errors.Join(err, <-worked)
}

// events returns the number of events that the pairs have caused for a lock.
func (l *loadClients) events(lock int) int { return 2 * l.done[lock] }
