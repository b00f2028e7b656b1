package main

import (
	"crypto/tls"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// A setup describes the cluster of a case.
type setup struct {
	size    int
	usesTLS bool
	flags   []string
}

var (
	plaintext  = setup{size: 3}
	mutualTLS  = setup{size: 3, usesTLS: true}
	singleNode = setup{size: 1}
	// slowElections keeps an overloaded leader in office, so that a case measures its watchers instead of a failover.
	slowElections = setup{size: 3, flags: []string{"--election-timeout", "3s"}}
)

type cluster struct {
	options options
	setup   setup
	nodes   []*node     // In the order of the clients' endpoints. The first one starts as the leader.
	tls     *tls.Config // For the clients. It is nil without TLS.
}

func newCluster(o options, s setup) *cluster {
	c := &cluster{options: o, setup: s}
	var members []string
	for i := range s.size {
		n := &node{id: i + 1}
		c.nodes = append(c.nodes, n)
		members = append(members, fmt.Sprintf("%d=%s", n.id, n.address(localHost, peerPort)))
	}
	for _, n := range c.nodes {
		n.core = o.NodeCore
		n.args = []string{
			"env", "HOLDFAST_INSECURE=true",
			o.Binary, "serve", "--node-id", fmt.Sprint(n.id), "--data-dir", c.path(n.name() + "-data"),
			"--initial-cluster", strings.Join(members, ","), "--peer-listen", n.address(localHost, peerPort),
			"--listen", n.address("0.0.0.0", clientPort), "--advertise", c.url(n, localHost),
			"--redis-listen", n.address("0.0.0.0", redisPort), "--health-listen", n.address(localHost, healthPort),
			"--log-level", o.LogLevel,
		}
		n.args = append(n.args, s.flags...)
		if s.usesTLS {
			n.args = append(n.args, "--certs", c.path(n.name()))
		}
	}
	return c
}

func (c *cluster) start() error {
	if c.setup.usesTLS {
		if err := c.createCertificates(); err != nil {
			return err
		}
	}
	if err := forEach(len(c.nodes), len(c.nodes), func(i int) error { return c.nodes[i].start() }); err != nil {
		return err
	}
	return waitFor(func() error {
		leader := slices.IndexFunc(c.nodes, func(n *node) bool { return n.expect("is_leader", 1) == nil })
		if leader < 0 {
			return errors.New("there is no leader")
		}
		c.nodes[0], c.nodes[leader] = c.nodes[leader], c.nodes[0]
		return nil
	})
}

func (c *cluster) close() {
	for _, n := range c.nodes {
		if n.command != nil {
			_ = n.command.Process.Signal(syscall.SIGKILL)
			_ = n.command.Wait()
		}
	}
}

func (c *cluster) path(names ...string) string {
	return filepath.Join(c.options.Directory, filepath.Join(names...))
}

func (c *cluster) url(n *node, host string) string {
	if c.setup.usesTLS {
		return "https://" + n.address(host, clientPort)
	}
	return "http://" + n.address(host, clientPort)
}

// counters are totals since the cluster started, including the nodes that have stopped since.
type counters struct{ handshakesCompleted, handshakesFailed, term int }

func (c counters) merge(other counters) counters {
	return counters{
		c.handshakesCompleted + other.handshakesCompleted, c.handshakesFailed + other.handshakesFailed, max(c.term, other.term),
	}
}

func (c *cluster) counters() (total counters, err error) {
	for _, n := range c.nodes {
		own, err := n.counters()
		if err != nil {
			return total, err
		}
		total = total.merge(own)
	}
	return total, nil
}
