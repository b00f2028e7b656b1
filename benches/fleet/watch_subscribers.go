package main

import (
	"net"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	readingSubscribers = 8
	messageBytes       = 100
	channel            = "bench"
)

// measureSubscribers publishes to Redis subscribers, most of which have lost their network.
func measureSubscribers(c *cluster, o options) (result, error) {
	leader, count, messages := c.nodes[0], o.watcherCount(3000), scaled(o, 6000)
	clients, err := c.openPool(redisPort, publishers)
	if err != nil {
		return result{}, err
	}
	empty := residentBytes(leader.pid())
	silent, err := subscribe(c, silentDialer, count)
	if err != nil {
		return result{}, err
	}
	defer runtime.KeepAlive(silent) // The garbage collector would close the sockets.
	reading, err := subscribe(c, localDialer, readingSubscribers)
	if err != nil {
		return result{}, err
	}
	if err := dropSilentPackets(); err != nil {
		return result{}, err
	}
	var readers sync.WaitGroup
	var complete atomic.Int64
	for _, subscriber := range reading {
		readers.Go(func() {
			if receiveMessages(subscriber, messages) == nil {
				complete.Add(1)
			}
		})
	}
	idle, began := residentBytes(leader.pid()), time.Now()
	peak, err := peakResidentBytes(leader.pid(), func() error {
		defer readers.Wait()
		return spread(messages, publishers, scaled(o, silencePeriod), func(int) error { return clients.use(publish) })
	})
	return oneRow("Silent Redis subscribers",
		text("Subscribers", "%d", count),
		text("Messages", "%d in %.1f s", messages, time.Since(began).Seconds()),
		text("Idle (KiB each)", "%.1f", (idle-empty)/kib/float64(count)),
		text("Growth (MiB)", "%.0f", (peak-idle)/mib),
		text("Node's peak (MiB)", "%.0f", peak/mib),
		text("Readers still connected, with all messages", "%d of %d", complete.Load(), len(reading)),
	), err
}

func subscribe(c *cluster, dialer *net.Dialer, count int) ([]*conn, error) {
	subscribers := make([]*conn, count)
	return subscribers, forEach(count, 16, func(i int) (err error) {
		if subscribers[i], err = dial(dialer, c.nodes[0].address(localHost, redisPort), c.tls); err == nil {
			_, err = subscribers[i].command("SUBSCRIBE", channel)
		}
		return err
	})
}

func publish(c *conn) error {
	return waitFor(func() error {
		_, err := c.command("PUBLISH", channel, strings.Repeat("x", messageBytes))
		return err
	})
}

// receiveMessages reads count messages, and checks that the connection still works.
func receiveMessages(c *conn, count int) error {
	for range count {
		if err := c.SetDeadline(time.Now().Add(stepTimeout)); err != nil {
			return err
		}
		if _, err := c.reply(); err != nil {
			return err
		}
	}
	_, err := c.command("PING")
	return err
}
