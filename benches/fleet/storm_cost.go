package main

import (
	"cmp"
	"os"
	"time"
)

// The default fleet needs as much CPU time for its handshakes as this many clients at this cost.
const (
	referenceClients = 840
	referenceCost    = 1700 * time.Microsecond
)

// A connectionCost is the CPU time of one connection at each of its ends.
type connectionCost struct{ Node, Generator time.Duration }

func (o options) fleetSize() int {
	return cmp.Or(o.Clients, int(referenceClients*referenceCost/o.ConnectionCost.Node))
}

// measureConnectionCost measures the CPU time for an mTLS handshake, one request and closing the connection.
func measureConnectionCost(c *cluster, o options) (result, error) {
	count, pid := scaled(o, 1000), c.nodes[0].pid()
	nodeBefore, generatorBefore := cpuTime(pid), cpuTime(os.Getpid())
	err := forEach(count, 8, func(int) error {
		connection, err := c.dialLeader(clientPort)
		if err != nil {
			return err
		}
		defer connection.Close()
		_, err = connection.get("/livez")
		return err
	})
	o.ConnectionCost = connectionCost{
		Node:      max(cpuTime(pid)-nodeBefore, clockTick) / time.Duration(count),
		Generator: (cpuTime(os.Getpid()) - generatorBefore) / time.Duration(count),
	}
	r := oneRow("CPU time of a connection",
		text("Node (ms)", "%.2f", milliseconds(o.ConnectionCost.Node)),
		text("Generator (ms)", "%.2f", milliseconds(o.ConnectionCost.Generator)),
		text("Fleet size", "%d", o.fleetSize()),
		text("Busy loops", "%d", o.BusyLoops),
	)
	r.ConnectionCost = o.ConnectionCost
	return r, err
}
