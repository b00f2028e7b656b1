package main

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidislock"
)

func openRueidislock(s settings) steps {
	client := rueidis.ClientOption{InitAddress: s.addresses, DisableCache: true, ConnWriteTimeout: s.timeout}
	client.Dialer.Timeout = s.timeout
	if s.hasSentinels {
		client.Sentinel.MasterSet = master
		client.Sentinel.TopologyRefreshInterval = 5 * time.Second
		client.Sentinel.Dialer = net.Dialer{Timeout: s.timeout, KeepAlive: time.Second}
	}
	locker := must(rueidislock.NewLocker(rueidislock.LockerOption{
		ClientOption: client,
		KeyValidity:  s.ttl,
		KeyMajority:  1,
		// This is both the acquire timeout and a waiter's retry interval.
		TryNextAfter: min(s.timeout, 5*time.Second),
	}))
	var release context.CancelFunc
	reply := func(_ context.Context, cancel context.CancelFunc, err error) (bool, error) {
		release = cancel
		return outcome(err, errors.Is(err, rueidislock.ErrNotLocked))
	}
	return steps{
		"take": func() (bool, error) { return reply(locker.TryWithContext(context.Background(), s.name)) },
		"wait": func() (bool, error) { return reply(locker.WithContext(context.Background(), s.name)) },
		"release": func() (bool, error) {
			release()
			return true, nil
		},
	}
}
