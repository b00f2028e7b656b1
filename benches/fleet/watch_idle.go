package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"sync/atomic"
	"time"
)

const (
	throughputClients = 64
	throughputRounds  = 3
	throughputPeriod  = 1500 * time.Millisecond
)

// idleWatchers starts a watch that no event will match.
type idleWatchers func(c *conn, name string) error

func openIdleStream(c *conn, name string) error {
	_, err := c.get("/v1/events?prefix=" + name)
	return err
}

func openIdlePoll(c *conn, name string) error {
	response, err := c.get("/v1/locks/" + name)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	var lock struct{ Seq int64 }
	if err := json.NewDecoder(response.Body).Decode(&lock); err != nil {
		return err
	}
	return c.sendGet(fmt.Sprintf("/v1/locks/%s?since=%d&wait_ms=600000", name, lock.Seq))
}

// run compares each round with the throughput just before and after it, because the machine's speed drifts.
func (open idleWatchers) run(c *cluster, o options) (result, error) {
	clients, err := c.openPool(clientPort, throughputClients)
	if err != nil {
		return result{}, err
	}
	count := o.watcherCount(10_000)
	measure := func() (float64, error) { return pairsPerSecond(clients, scaled(o, throughputPeriod)) }
	if _, err := measure(); err != nil { // Warms up the nodes.
		return result{}, err
	}
	generator := monitorCore(o.GeneratorCore)
	before, err := measure()
	if err != nil {
		return result{}, err
	}
	var without, with, ratios []float64
	for range throughputRounds {
		rate, err := open.during(c, count, measure)
		if err != nil {
			return result{}, err
		}
		after, err := measure()
		if err != nil {
			return result{}, err
		}
		baseline := (before + after) / 2
		without, with, ratios = append(without, baseline), append(with, rate), append(ratios, 100*rate/baseline)
		before = after
	}
	return oneRow("Throughput with idle watchers",
		text("Watchers", "%d", count),
		text("Pairs/s without", "%.0f", median(without)),
		text("Pairs/s with", "%.0f", median(with)),
		text("Ratio: median (range)", "%.0f%% (%.0f%% to %.0f%%)", median(ratios), slices.Min(ratios), slices.Max(ratios)),
		generator(),
	), nil
}

// during takes a measurement while count watchers are connected to the leader.
func (open idleWatchers) during(c *cluster, count int, measure func() (float64, error)) (float64, error) {
	connections := make([]*conn, count)
	err := forEach(count, 64, func(i int) (err error) {
		if connections[i], err = c.dialLeader(clientPort); err != nil {
			return err
		}
		return open(connections[i], fmt.Sprintf("unused-%05d", i))
	})
	if err != nil {
		return 0, err
	}
	rate, err := measure()
	if err != nil {
		return 0, err
	}
	if err := forEach(count, 1000, func(i int) error { return closeIdle(connections[i]) }); err != nil {
		return 0, err
	}
	return rate, waitFor(func() error { return c.nodes[0].expect("http_connections", throughputClients) })
}

// closeIdle fails if the watch has already ended or received an event, because the measurement would then be too good.
func closeIdle(c *conn) error {
	defer c.Close()
	if err := c.SetReadDeadline(time.Now().Add(20 * time.Millisecond)); err != nil {
		return err
	}
	received, err := io.ReadAll(c.reader)
	if !errors.Is(err, os.ErrDeadlineExceeded) || notIdle.Match(received) {
		return fmt.Errorf("a watcher did not stay idle; it received %q", received)
	}
	return nil
}

// notIdle matches the response to a long poll, an event, and the last chunk of a stream.
var notIdle = regexp.MustCompile(`^HTTP/|event: |\r\n0\r\n\r\n`)

func pairsPerSecond(clients pool, period time.Duration) (float64, error) {
	var pairs atomic.Int64
	began := time.Now()
	err := forEach(cap(clients), cap(clients), func(i int) error {
		name := fmt.Sprint("busy-", i)
		return clients.use(func(c *conn) (err error) {
			for err == nil && time.Since(began) < period {
				err = c.pair(name, "bench")
				pairs.Add(1)
			}
			return err
		})
	})
	return float64(pairs.Load()) / time.Since(began).Seconds(), err
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }
