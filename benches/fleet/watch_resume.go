package main

import (
	"fmt"
	"time"
)

const resumeRounds = 3

// measureResume compares the CPU time of new watches with that of watches that resume from before many unrelated events.
func measureResume(c *cluster, o options) (result, error) {
	n, count, requests := c.nodes[0], o.watcherCount(1000), scaled(o, 24_000)/(2*locksPerRequest)
	client, err := c.dialLeader(clientPort)
	if err != nil {
		return result{}, err
	}
	for i := range requests {
		if err := acquireAndReleaseMany(client, fmt.Sprint("unrelated-", i)); err != nil {
			return result{}, err
		}
	}
	// Each measurement ends with an event for all watchers, which shows that the node has searched its history.
	measured := 0
	measure := func(resumes bool) (time.Duration, error) {
		measured++
		name, before := fmt.Sprint("watched-", measured), cpuTime(n.pid())
		readers, err := startReaders(n, count, func(int) *eventReader {
			r := newLockReader(name, "acquired")
			r.isPlaced = resumes // The position is zero, which is before the cluster's first event.
			return r
		})
		if err != nil {
			return 0, err
		}
		if _, err := client.acquire(name, "bench"); err != nil {
			return 0, err
		}
		total, err := readers.finish(func(int) int { return 1 })
		if err != nil {
			return 0, err
		}
		if total.resets > 0 {
			return 0, fmt.Errorf("%d watchers were reset", total.resets)
		}
		err = waitFor(func() error { return n.expect("http_connections", 1) })
		return cpuTime(n.pid()) - before, err
	}
	if _, err := measure(false); err != nil { // Warms up the node.
		return result{}, err
	}
	spent := map[bool]time.Duration{}
	for i := range 2 * resumeRounds {
		resumes := i%2 == 1
		cpu, err := measure(resumes)
		if err != nil {
			return result{}, err
		}
		spent[resumes] += cpu
	}
	each := func(total time.Duration) float64 { return milliseconds(total) / float64(resumeRounds*count) }
	return oneRow("CPU time of a watch",
		text("Watchers", "%d", count),
		text("Unrelated events", "%d", requests*2*locksPerRequest),
		text("New (ms)", "%.2f", each(spent[false])),
		text("Resumed (ms)", "%.2f", each(spent[true])),
		text("Ratio", "%.1f", float64(spent[true])/float64(spent[false])),
	), nil
}
