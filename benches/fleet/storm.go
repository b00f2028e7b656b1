package main

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"
)

// quietPeriod is how long no request may fail before a storm counts as over. It covers two probes of a waiter.
const quietPeriod = 4 * time.Second

// A storm starts a fleet on the leader, slows down the nodes, and injects a fault that makes many clients connect.
type storm struct {
	fault     fault
	shape     func(size int) shape // The default is pairs.
	ttl       time.Duration        // The default is 10 s.
	roundTrip time.Duration
}

func (s storm) run(c *cluster, o options) (result, error) {
	if o.ConnectionCost.Node == 0 {
		return result{}, errors.New("cannot size the fleet, because the cost of a connection was not measured")
	}
	f := &fleet{cluster: c, shape: pairs(o.fleetSize()), host: localHost, ttl: cmp.Or(o.TTL, s.ttl, 10*time.Second)}
	if s.shape != nil {
		f.shape = s.shape(o.fleetSize())
	}
	if s.roundTrip > 0 {
		f.host = distantHost
		if err := startDelay(s.roundTrip); err != nil {
			return result{}, err
		}
	}
	leader := c.nodes[0]
	empty := residentBytes(leader.pid())
	if err := f.start(); err != nil {
		return result{}, err
	}
	connections, err := leader.metrics("http_connections")
	if err != nil {
		return result{}, err
	}
	clients := float64(len(f.members))
	footprint := row{"The first node before the storm", []cell{
		text("Holders, waiters", "%d, %d", f.shape.holders, f.shape.waiters),
		text("Connections per client", "%.2f", float64(connections[0])/clients),
		text("Memory per client (KiB)", "%.0f", (residentBytes(leader.pid())-empty)/kib/clients),
	}}
	outcome, err := s.measure(f, o)
	return result{Rows: []row{outcome, footprint}}, err
}

func (s storm) measure(f *fleet, o options) (row, error) {
	before, err := f.cluster.counters()
	if err != nil {
		return row{}, err
	}
	busy, stopBusyLoops := context.WithCancel(context.Background())
	defer stopBusyLoops()
	if err := startBusyLoops(busy, o); err != nil {
		return row{}, err
	}
	leastLeft := f.ttl
	stopSampling := every(pollInterval, func() { leastLeft = min(leastLeft, f.leastTimeLeft()) })
	generator, missedProbes, began := monitorCore(o.GeneratorCore), probeReadiness(f.cluster), time.Now()
	faultAt, err := s.fault(f)
	if err != nil {
		return row{}, err
	}
	recovery := awaitRecovery(f, faultAt, began.Add(f.ttl))
	stopBusyLoops()
	stopSampling()
	load, lost, lostAgain := generator(), f.lost.Load(), f.lostAgain.Load()
	if lost > 0 {
		leastLeft = 0
	}
	after, err := f.cluster.counters()
	return row{"Reconnection storms", []cell{
		text("Clients", "%d", len(f.members)+len(f.crowd)),
		text("TTL (s)", "%g", f.ttl.Seconds()),
		text("Leases lost", "%d of %d", lost, f.shape.holders*f.shape.locksEach),
		text("Later leases lost", "%d", lostAgain),
		text("Least lease left (s)", "%.1f", leastLeft.Seconds()),
		recovery,
		text("Calls that gave up", "%d", f.gaveUp.Load()),
		text("Handshakes completed, failed", "%d, %d",
			after.handshakesCompleted-before.handshakesCompleted, after.handshakesFailed-before.handshakesFailed),
		text("Elections", "%d", after.term-before.term),
		text("Probes missed in a row", "%d", missedProbes()),
		load,
	}}, err
}

// awaitRecovery reports how long after the fault the last client recovered from a failed request. It watches the
// fleet until notBefore at least, so that every lease from before the fault has been renewed or lost.
func awaitRecovery(f *fleet, faultAt, notBefore time.Time) cell {
	const column = "Recovery (s)"
	limit, clients := f.cluster.options.RecoveryLimit, slices.Concat(f.members, f.crowd)
	for time.Sleep(time.Until(notBefore)); ; time.Sleep(5 * pollInterval) {
		recoveredAt, failing := recoveryOf(clients, faultAt)
		if failing == 0 && time.Since(recoveredAt) >= quietPeriod && f.checkTable() == nil {
			return text(column, "%.1f", recoveredAt.Sub(faultAt).Seconds())
		}
		if time.Since(faultAt) > limit+quietPeriod {
			return text(column, "**over %g** (%d clients failing)", limit.Seconds(), failing)
		}
	}
}
