package main

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"holdfast.example/holdfast"
)

// minReady is the Helm chart's minReadySeconds: the pause between two nodes in a rolling restart.
const minReady = 10 * time.Second

// A fault disturbs a fleet, and returns the time from which the recovery is measured.
type fault func(*fleet) (time.Time, error)

func killNode(f *fleet) (time.Time, error) {
	err := f.cluster.nodes[0].stop(syscall.SIGKILL)
	return time.Now(), err
}

func freezeNode(f *fleet) (time.Time, error) {
	err := f.cluster.nodes[0].stop(syscall.SIGSTOP)
	return time.Now(), err
}

func renewCertificate(f *fleet) (time.Time, error) {
	err := f.cluster.renewFleetCertificate()
	return time.Now(), err
}

// restartNodes follows the order of the endpoints, which is the worst case: the fleet has to move three times.
func restartNodes(f *fleet) (lastStop time.Time, err error) {
	for i, n := range f.cluster.nodes {
		if i > 0 {
			time.Sleep(scaled(f.cluster.options, minReady))
		}
		if err := n.stop(syscall.SIGTERM); err != nil {
			return lastStop, err
		}
		lastStop = time.Now()
		if err := n.command.Wait(); err != nil {
			return lastStop, fmt.Errorf("%s did not shut down cleanly: %w", n.name(), err)
		}
		if err := n.start(); err != nil {
			return lastStop, err
		}
	}
	return lastStop, nil
}

// runCrowd starts new clients together, as when cron fires on every host. Each acquires a lock, releases it and exits.
func runCrowd(f *fleet) (time.Time, error) {
	start := make(chan struct{})
	defer close(start)
	for i := range f.cluster.options.fleetSize() {
		client, err := f.newGoClient()
		if err != nil {
			return time.Time{}, err
		}
		job := &health{}
		job.fail() // The storm lasts until every job has run.
		f.crowd = append(f.crowd, job)
		go func() {
			defer client.Close()
			<-start
			work := func(context.Context, *holdfast.Held) error { return nil }
			for client.Do(context.Background(), fmt.Sprint("cron-", i), work, holdfast.TTL(f.ttl)) != nil {
				f.gaveUp.Add(1)
				time.Sleep(retryPause)
			}
			job.succeed(time.Now())
		}()
	}
	return time.Now(), nil
}
