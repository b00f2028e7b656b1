package holdfast

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// nextAddressAfter is how long a connection attempt may be silent before the name's next address is tried as well.
const nextAddressAfter = 300 * time.Millisecond

// A lane has the connections for one kind of request, and chooses the address of each new one.
type lane struct {
	transport *http.Transport
	// probes has the connections of readiness checks. They follow the lane's choice of address, but may use the last
	// known addresses, so no acquire may reuse them.
	probes *http.Transport

	mu      sync.Mutex
	resetAt time.Duration
	skipped map[string]int // By host: how many of its addresses a new connection puts last.
}

type resolveFunc func(ctx context.Context, name string) ([]string, error)

func newLane(certs *certificates, resolve, resolveProbe resolveFunc) *lane {
	l := &lane{resetAt: -forever, skipped: map[string]int{}}
	l.transport, l.probes = l.newTransport(certs, resolve), l.newTransport(certs, resolveProbe)
	return l
}

func (l *lane) newTransport(certs *certificates, resolve resolveFunc) *http.Transport {
	return &http.Transport{
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			return l.dial(ctx, network, address, resolve)
		},
		TLSClientConfig:     certs.config(),
		TLSHandshakeTimeout: tryTimeoutMax,
		MaxIdleConns:        descriptorLimit() / 8,
		MaxIdleConnsPerHost: 64,
		IdleConnTimeout:     30 * time.Second,
		DisableCompression:  true,
	}
}

// reset makes the next try reconnect to the host's next address after a failure, because a load balancer often drops
// many connections together. Failures of tries that began before the last reset are ignored.
func (l *lane) reset(host string, tryBegan, now time.Duration) {
	l.mu.Lock()
	isNews := tryBegan >= l.resetAt
	if isNews {
		l.resetAt = now
		l.skipped[host]++
	}
	l.mu.Unlock()
	if isNews {
		l.closeIdle()
	}
}

func (l *lane) closeIdle() {
	l.transport.CloseIdleConnections()
	l.probes.CloseIdleConnections()
}

func (l *lane) dial(ctx context.Context, network, address string, resolve resolveFunc) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	var ips []string
	if err == nil {
		ips, err = resolve(ctx, host)
	}
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	l.mu.Lock()
	skipped := l.skipped[host] % len(ips)
	l.mu.Unlock()
	return dialFirst(ctx, network, otherFamilySecond(slices.Concat(ips[skipped:], ips[:skipped])), port)
}

// otherFamilySecond reorders the addresses so that a network without working IPv6, or IPv4, costs only one delay.
func otherFamilySecond(ips []string) []string {
	isOther := func(ip string) bool { return strings.Contains(ip, ":") != strings.Contains(ips[0], ":") }
	if i := slices.IndexFunc(ips, isOther); i > 1 {
		return slices.Concat(ips[:1], ips[i:i+1], ips[1:i], ips[i+1:])
	}
	return ips
}

// dialFirst returns the first connection that succeeds. It tries the next address when one fails or is silent.
func dialFirst(ctx context.Context, network string, ips []string, port string) (net.Conn, error) {
	type dialed struct {
		conn net.Conn
		err  error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results, returned := make(chan dialed), make(chan struct{})
	defer close(returned)
	dial := func(ip string) {
		dialer := net.Dialer{Timeout: tryTimeoutMax}
		conn, err := dialer.DialContext(ctx, network, net.JoinHostPort(ip, port))
		select {
		case results <- dialed{conn, err}:
		case <-returned:
			if err == nil {
				_ = conn.Close()
			}
		}
	}
	var firstErr error
	for started, failed := 0, 0; failed < len(ips); {
		var next <-chan time.Time
		if started < len(ips) {
			go dial(ips[started])
			started++
			next = time.After(nextAddressAfter)
		}
		select {
		case result := <-results:
			if result.err == nil {
				return result.conn, nil
			}
			firstErr = cmp.Or(firstErr, result.err)
			failed++
		case <-next:
		}
	}
	return nil, firstErr
}
