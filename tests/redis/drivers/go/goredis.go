package main

import (
	"context"
	"errors"
	"time"

	"github.com/bsm/redislock"
	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

func connectGoRedis(s settings) *redis.Client {
	if s.hasSentinels {
		return redis.NewFailoverClient(
			&redis.FailoverOptions{MasterName: master, SentinelAddrs: s.addresses, ReadTimeout: s.timeout},
		)
	}
	return redis.NewClient(&redis.Options{Addr: s.addresses[0], ReadTimeout: s.timeout})
}

func openRedsync(s settings) steps {
	mutex := redsync.New(goredis.NewPool(connectGoRedis(s))).NewMutex(
		s.name,
		redsync.WithExpiry(s.ttl),
		redsync.WithTries(1000),
		redsync.WithTimeoutFactor(s.timeout.Seconds()/s.ttl.Seconds()),
	)
	reply := func(done bool, err error) (bool, error) {
		var taken *redsync.ErrTaken
		return outcome(err, errors.As(err, &taken) || (err == nil && !done))
	}
	return steps{
		"take":    func() (bool, error) { return reply(true, mutex.TryLock()) },
		"wait":    func() (bool, error) { return reply(true, mutex.Lock()) },
		"extend":  func() (bool, error) { return reply(mutex.Extend()) },
		"release": func() (bool, error) { return reply(mutex.Unlock()) },
	}
}

func openRedislock(s settings) steps {
	ctx := context.Background()
	client := redislock.New(connectGoRedis(s))
	reply := func(err error) (bool, error) {
		return outcome(err, errors.Is(err, redislock.ErrNotObtained) || errors.Is(err, redislock.ErrLockNotHeld))
	}
	var held *redislock.Lock
	obtain := func(retry redislock.RetryStrategy) (bool, error) {
		var err error
		held, err = client.Obtain(ctx, s.name, s.ttl, &redislock.Options{RetryStrategy: retry})
		return reply(err)
	}
	return steps{
		"take":    func() (bool, error) { return obtain(redislock.NoRetry()) },
		"wait":    func() (bool, error) { return obtain(redislock.LinearBackoff(50 * time.Millisecond)) },
		"extend":  func() (bool, error) { return reply(held.Refresh(ctx, s.ttl, nil)) },
		"release": func() (bool, error) { return reply(held.Release(ctx)) },
	}
}
