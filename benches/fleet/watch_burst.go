package main

import (
	"fmt"
	"time"
)

const (
	burstOwner = "dead-host"
	// Events that have not arrived after burstTimeout count as missed.
	burstTimeout = 90 * time.Second
	// burstLoadPeriod ends the load early, because the burst could take minutes beside it.
	burstLoadPeriod = 8 * time.Second
)

// A burst revokes many locks in one command, while many watchers at the leader read the events. Its load may be empty.
type burst struct{ load load }

func (b burst) run(c *cluster, o options) (result, error) {
	count, locks := o.watcherCount(3000), scaled(o, 3000)
	if err := acquireWatchedLocks(c, locks); err != nil {
		return result{}, err
	}
	renewer, err := startRenewer(c)
	if err != nil {
		return result{}, err
	}
	// Renewals cause no events, which would push the burst out of the node's history and end it with resets.
	b.load.clients, b.load.onlyRenews = scaled(o, b.load.clients), true
	clients, err := b.load.connect(c)
	if err != nil {
		return result{}, err
	}
	readers, err := startReaders(c.nodes[0], count, func(int) *eventReader {
		return &eventReader{query: "prefix=watched-", kinds: []string{"forced"}, seesAll: true, bufferBytes: 32 * kib}
	})
	if err != nil {
		return result{}, err
	}
	before, err := c.counters()
	if err != nil {
		return result{}, err
	}
	generator, began := monitorCore(o.GeneratorCore), time.Now()
	var seconds, rate float64
	renewals, err := renewer.during(func() (err error) {
		rate, err = clients.runBeside(scaled(o, burstLoadPeriod), func() error {
			err := runCommand(o.Binary, "force-release-all", burstOwner,
				"--reason", "benchmark", "--by", "bench", "--timeout", "1m", "--endpoints", c.url(c.nodes[0], localHost))
			for err == nil && readers.incomplete(func(int) int { return locks }) > 0 && time.Since(began) < burstTimeout {
				time.Sleep(pollInterval / 2)
			}
			seconds = time.Since(began).Seconds()
			return err
		})
		return err
	})
	if err != nil {
		return result{}, err
	}
	total, err := readers.stop()
	if err != nil {
		return result{}, err
	}
	after, err := c.counters()
	return oneRow("A burst of events",
		text("Watchers", "%d", count),
		text("Locks", "%d", locks),
		text("Load (requests/s)", "%.0f", rate),
		text("Duration (s)", "%.1f", seconds),
		text("Events delivered/s", "%.0f", float64(total.delivered)/seconds),
		text("Events missed", "%d", count*locks-total.delivered),
		text("Resets", "%d", total.resets),
		text("Streams resumed", "%d", total.resumed),
		text("Renewals completed", "%d (%.0f/s)", renewals.Completed, float64(renewals.Completed)/max(seconds, clients.seconds)),
		text("Slowest renewal (ms)", "%.0f", milliseconds(renewals.Slowest)),
		text("Elections", "%d", after.term-before.term),
		generator(),
	), err
}

func acquireWatchedLocks(c *cluster, count int) error {
	clients, err := c.openPool(clientPort, publishers)
	if err != nil {
		return err
	}
	return forEach(count, publishers, func(i int) error {
		return clients.use(func(c *conn) error {
			_, err := c.acquire(fmt.Sprint("watched-", i), burstOwner)
			return err
		})
	})
}
