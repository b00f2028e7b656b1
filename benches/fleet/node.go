package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
)

// A node's ports are these numbers plus its id. They are always free in a new network namespace.
const (
	clientPort = 7100
	peerPort   = 7200
	redisPort  = 7300
	healthPort = 7400
)

// healthClient reads the health port, so that taking a measurement needs no TLS handshake.
var healthClient = &http.Client{Timeout: stepTimeout, Transport: &http.Transport{DisableCompression: true}}

type node struct {
	id      int
	core    int
	args    []string
	command *exec.Cmd
	isUp    atomic.Bool // The node has become ready, and the benchmark has not stopped it since.
	earlier counters    // The totals when the node was last stopped.
}

func (n *node) name() string { return fmt.Sprint("node", n.id) }

func (n *node) pid() int { return n.command.Process.Pid }

func (n *node) address(host string, port int) string {
	return net.JoinHostPort(host, strconv.Itoa(port+n.id))
}

// start returns when the node is ready.
func (n *node) start() error {
	command := pinnedCommand(context.Background(), n.core, n.args...)
	if err := command.Start(); err != nil {
		return err
	}
	n.command = command
	return waitFor(func() error {
		_, err := get(healthClient, "http://"+n.address(localHost, healthPort)+"/readyz")
		n.isUp.Store(err == nil)
		return err
	})
}

// stop saves the node's counters and sends it a signal.
func (n *node) stop(signal syscall.Signal) (err error) {
	if n.earlier, err = n.counters(); err != nil {
		return err
	}
	n.isUp.Store(false)
	return n.command.Process.Signal(signal)
}

func (n *node) counters() (counters, error) {
	if !n.isUp.Load() {
		return n.earlier, nil
	}
	values, err := n.metrics(`tls_handshakes_total{outcome="completed"}`, `tls_handshakes_total{outcome="failed"}`, "term")
	if err != nil {
		return counters{}, err
	}
	return n.earlier.merge(counters{values[0], values[1], values[2]}), nil
}

// metrics returns the values of the series, which are named without the prefix "holdfast_".
func (n *node) metrics(series ...string) ([]int, error) {
	page, err := get(healthClient, "http://"+n.address(localHost, healthPort)+"/metrics")
	if err != nil {
		return nil, err
	}
	values := make([]int, len(series))
	for i, name := range series {
		_, rest, _ := strings.Cut(page, "\nholdfast_"+name+" ")
		if _, err := fmt.Sscan(rest, &values[i]); err != nil {
			return nil, fmt.Errorf("cannot read the metric holdfast_%s of %s: %w", name, n.name(), err)
		}
	}
	return values, nil
}

// expect checks the value of a series.
func (n *node) expect(series string, want int) error {
	values, err := n.metrics(series)
	if err == nil && values[0] != want {
		return fmt.Errorf("holdfast_%s of %s is %d instead of %d", series, n.name(), values[0], want)
	}
	return err
}

func get(client *http.Client, url string) (string, error) {
	response, err := client.Get(url)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	if err := checkStatus(response); err != nil {
		return "", err
	}
	body, err := io.ReadAll(response.Body)
	return string(body), err
}
