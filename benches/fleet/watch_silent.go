package main

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"strings"
	"time"
)

const (
	// silencePeriod must stay well below the 25 s after which a node disconnects a client that does not respond.
	silencePeriod = 10 * time.Second
	publishers    = 32
	// Events come in groups, because an HTTP/1.1 connection buffers a limited number of chunks. An even trickle would
	// keep the chunks small, and hide most of the memory that they can take.
	requestsPerGroup = 5
	locksPerRequest  = 50
	eventsPerGroup   = 2 * requestsPerGroup * locksPerRequest
)

// silentWatchers watch one prefix, with a connection each, and then lose their network.
type silentWatchers struct{ httpVersion int }

func (s silentWatchers) run(c *cluster, o options) (result, error) {
	leader, count, groups := c.nodes[0], o.watcherCount(3000), max(1, scaled(o, 3000)/eventsPerGroup)
	clients, err := c.openPool(clientPort, publishers)
	if err != nil {
		return result{}, err
	}
	causeEvents := func(period time.Duration) error {
		defer time.Sleep(period / time.Duration(groups)) // Gives the last group as much time as the others.
		return spread(groups, 1, period, func(int) error {
			return forEach(requestsPerGroup, publishers, func(i int) error {
				return clients.use(func(c *conn) error { return acquireAndReleaseMany(c, fmt.Sprint("watched-", i)) })
			})
		})
	}
	if err := causeEvents(0); err != nil { // Keeps the node's first allocations out of the measurement.
		return result{}, err
	}
	empty := residentBytes(leader.pid())
	if err := forEach(count, 4, func(int) error { return s.open(c) }); err != nil {
		return result{}, err
	}
	if err := dropSilentPackets(); err != nil {
		return result{}, err
	}
	idle, sockets := residentBytes(leader.pid()), socketBytes()
	peak, err := peakResidentBytes(leader.pid(), func() error { return causeEvents(scaled(o, silencePeriod)) })
	if err != nil {
		return result{}, err
	}
	connections, err := leader.metrics("http_connections")
	if err != nil {
		return result{}, err
	}
	return oneRow("Memory of watchers",
		text("Watchers", "%d", count),
		text("Events", "%d", groups*eventsPerGroup),
		text("Idle (KiB each)", "%.1f", (idle-empty)/kib/float64(count)),
		text("Silent (KiB more)", "%.1f", (peak-idle)/kib/float64(count)),
		text("Kernel buffers (KiB more)", "%.1f", (socketBytes()-sockets)/kib/float64(count)),
		text("Node's peak (MiB)", "%.0f", peak/mib),
		text("Still connected", "%d", connections[0]-publishers),
	), nil
}

func acquireAndReleaseMany(c *conn, prefix string) error {
	locks, token := make([]string, locksPerRequest), rand.Text()
	for i := range locks {
		locks[i] = fmt.Sprintf(`{"name":"%s-%d"}`, prefix, i)
	}
	body := fmt.Sprintf(`{"token":%q,"locks":[%s]}`, token, strings.Join(locks, ","))
	if err := waitFor(func() error { return c.post("/v1/acquire", body) }); err != nil {
		return err
	}
	return waitFor(func() error { return c.post("/v1/release", fmt.Sprintf(`{"token":%q}`, token)) })
}

// open starts a stream, which its transport keeps open until the process exits.
func (s silentWatchers) open(c *cluster) error {
	var protocols http.Protocols
	protocols.SetHTTP1(s.httpVersion == 1)
	protocols.SetHTTP2(s.httpVersion == 2)
	protocols.SetUnencryptedHTTP2(s.httpVersion == 2)
	client := http.Client{Transport: &http.Transport{
		DialContext: silentDialer.DialContext, TLSClientConfig: c.tls.Clone(), Protocols: &protocols, DisableCompression: true,
	}}
	response, err := client.Get(c.url(c.nodes[0], localHost) + "/v1/events?prefix=watched-")
	if err != nil {
		return err
	}
	if response.ProtoMajor != s.httpVersion {
		return fmt.Errorf("the node responded with %s instead of HTTP/%d", response.Proto, s.httpVersion)
	}
	return checkStatus(response)
}
