package main

import (
	"crypto/rand"
	"fmt"
	mathrand "math/rand/v2"
	"net"
	"sync/atomic"
	"time"
)

const (
	// redisTimeout limits connecting, and each command.
	redisTimeout       = 2 * time.Second
	redisPollInterval  = 2 * time.Second
	redisRetryPauseMax = 500 * time.Millisecond

	renewScript = `if redis.call("GET", KEYS[1]) == ARGV[1] then return redis.call("PEXPIRE", KEYS[1], ARGV[2]) end return 0`
)

// A redisLocker works like a typical Redis lock library: it polls with SET NX, and renews with a script. It has one
// connection and one lock, and moves to the next node after an error.
type redisLocker struct {
	fleet  *fleet
	health *health
	node   int
	conn   *conn
}

func (r *redisLocker) lock(name string) (lease, error) {
	l := &redisLease{locker: r, name: name, token: rand.Text()}
	for {
		sent := time.Now()
		reply, err := r.command("SET", name, l.token, "NX", "PX", fmt.Sprint(r.fleet.ttl.Milliseconds()))
		if reply == "OK" {
			l.renewedAt.Store(&sent)
			return l, nil
		}
		if err == nil {
			time.Sleep(redisPollInterval)
		}
	}
}

func (r *redisLocker) warmUp() error { return nil }

// command pauses after an error, so the caller can retry immediately.
func (r *redisLocker) command(words ...string) (string, error) {
	reply, err := r.try(words)
	if err == nil {
		r.health.succeed(time.Now())
		return reply, nil
	}
	r.health.fail()
	if r.conn != nil {
		_ = r.conn.Close()
	}
	r.conn, r.node = nil, (r.node+1)%len(r.fleet.cluster.nodes)
	time.Sleep(mathrand.N(redisRetryPauseMax))
	return "", err
}

func (r *redisLocker) try(words []string) (reply string, err error) {
	if c := r.fleet.cluster; r.conn == nil {
		if r.conn, err = dial(&net.Dialer{Timeout: redisTimeout}, c.nodes[r.node].address(r.fleet.host, redisPort), c.tls); err != nil {
			return "", err
		}
	}
	if err := r.conn.SetDeadline(time.Now().Add(redisTimeout)); err != nil {
		return "", err
	}
	return r.conn.command(words...)
}

type redisLease struct {
	locker      *redisLocker
	name, token string
	renewedAt   atomic.Pointer[time.Time] // When the last successful command was sent.
}

func (l *redisLease) keep() {
	ttl := l.locker.fleet.ttl
	for {
		time.Sleep(l.timeLeft() - ttl*2/3)
		sent := time.Now()
		reply, err := l.locker.command("EVAL", renewScript, "1", l.name, l.token, fmt.Sprint(ttl.Milliseconds()))
		if reply == "0" || l.timeLeft() == 0 {
			return
		}
		if err == nil {
			l.renewedAt.Store(&sent)
		}
	}
}

func (l *redisLease) timeLeft() time.Duration {
	return max(0, l.locker.fleet.ttl-time.Since(*l.renewedAt.Load()))
}
