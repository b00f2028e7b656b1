package main

import (
	"cmp"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

const (
	pollInterval = 100 * time.Millisecond
	// stepTimeout limits a step that is expected to succeed.
	stepTimeout = 30 * time.Second
)

// waitFor retries check until it succeeds, and returns its last error otherwise.
func waitFor(check func() error) error {
	deadline := time.Now().Add(stepTimeout)
	for {
		err := check()
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("timed out: %w", err)
		}
		time.Sleep(pollInterval)
	}
}

// every runs task in the background. The returned function stops it, and waits for a call in progress.
func every(interval time.Duration, task func()) (stop func()) {
	stopped := make(chan struct{})
	go func() {
		for ticks := time.Tick(interval); ; {
			select {
			case <-ticks:
				task()
			case <-stopped:
				return
			}
		}
	}()
	return func() { stopped <- struct{}{} }
}

// forEach runs count tasks on a number of goroutines, and stops at the first error.
func forEach(count, workers int, task func(i int) error) error {
	var next atomic.Int64
	var group sync.WaitGroup
	failures := make([]error, workers)
	for worker := range workers {
		group.Go(func() {
			for i := int(next.Add(1)) - 1; i < count; i = int(next.Add(1)) - 1 {
				if failures[worker] = task(i); failures[worker] != nil {
					next.Store(int64(count))
				}
			}
		})
	}
	group.Wait()
	return cmp.Or(failures...)
}

// spread is like forEach, but starts the tasks evenly over a period.
func spread(count, workers int, period time.Duration, task func(i int) error) error {
	began := time.Now()
	return forEach(count, workers, func(i int) error {
		time.Sleep(period*time.Duration(i)/time.Duration(count) - time.Since(began))
		return task(i)
	})
}
