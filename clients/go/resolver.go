package holdfast

import (
	"context"
	"net"
	"net/http/httptrace"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// slowLookup is how long a holder waits for a lookup before it uses the last known addresses.
	slowLookup = 200 * time.Millisecond
	// hedgeAfter is less than lookupWait, so that the first retry sends the second query.
	hedgeAfter = 750 * time.Millisecond
	// lookupWait is how long a try waits for a lookup. It is less than firstTryTimeout, so that the error names the cause.
	lookupWait       = 800 * time.Millisecond
	lateResultAgeMax = 10 * time.Second
	refreshAfter     = time.Minute
	retryLookupAfter = 5 * time.Second
)

// A resolver looks up host names in the background, so that a lookup outlives the try that began it.
//
// An acquire needs a fresh lookup, because a remembered address may now belong to another cluster. Holders cannot wait
// for slow DNS, so they fall back to the last known addresses.
type resolver struct {
	life    context.Context
	stop    context.CancelFunc
	onMoved func() // Called when connections to remembered addresses may have turned out to be wrong.

	mu    sync.Mutex
	hosts map[string]*host
}

type host struct {
	known   []string        // From the last successful lookup.
	guessed map[string]bool // The addresses that connections have used without a lookup, and that none has returned since.
	queries int             // How many are running, including one whose lookup has already ended.
	pending *lookup
	last    *lookup
}

func newHost() *host { return &host{guessed: map[string]bool{}} }

// A lookup that is slow is hedged with a second query, in case a packet was lost. It ends when its first query ends or
// the second succeeds, and the other result is discarded.
type lookup struct {
	began     time.Time
	hedgeAt   time.Time
	done      chan struct{} // Closed when the fields below are set.
	ended     time.Time
	addresses []string
	err       error
}

// callStartKey carries the time of a call's first try to the dialer.
type callStartKey struct{}

func withCallStart(ctx context.Context) context.Context {
	return context.WithValue(ctx, callStartKey{}, time.Now())
}

func newResolver(nodes []*node, onMoved func()) *resolver {
	r := &resolver{onMoved: onMoved, hosts: map[string]*host{}}
	r.life, r.stop = context.WithCancel(context.Background())
	for _, n := range nodes {
		if !isLiteral(n.host) {
			r.hosts[n.host] = newHost()
		}
	}
	return r
}

func isLiteral(name string) bool {
	_, err := netip.ParseAddr(name)
	return err == nil
}

// refresh keeps the addresses of all endpoints known, so that a holder can fail over without DNS.
func (r *resolver) refresh() {
	r.lookUpAll(func(last *lookup) bool {
		age := time.Since(last.ended)
		return age >= refreshAfter || last.err != nil && age >= retryLookupAfter
	})
}

// fresh returns the result of a lookup that has ended during this call.
func (r *resolver) fresh(ctx context.Context, name string) ([]string, error) {
	if isLiteral(name) {
		return []string{name}, nil
	}
	deadline := time.Now().Add(lookupWait)
	l, since := r.begin(ctx, name)
	if !r.isQuick(l, since) && !l.endsBy(deadline) {
		return nil, &net.DNSError{Name: name, Err: "the DNS lookup has not finished", IsTimeout: true}
	}
	return l.addresses, l.err
}

// freshOrKnown is like fresh, but returns the last known addresses if the lookup is slow or fails.
func (r *resolver) freshOrKnown(ctx context.Context, name string) ([]string, error) {
	r.mu.Lock()
	h := r.hosts[name]
	isKnown := h != nil && h.known != nil
	r.mu.Unlock()
	if !isKnown {
		return r.fresh(ctx, name)
	}
	l, since := r.begin(ctx, name)
	if r.isQuick(l, since) && l.err == nil {
		return l.addresses, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if h.last != l || l.err != nil { // Otherwise, the lookup has succeeded just now.
		for _, address := range h.known {
			h.guessed[address] = true
		}
	}
	return h.known, nil
}

// watchGuesses returns a context for one request to the name. Afterwards, the function reports whether the request went
// to a remembered address that DNS has not confirmed.
func (r *resolver) watchGuesses(ctx context.Context, name string) (_ context.Context, wasGuess func() bool) {
	var isGuess atomic.Bool
	gotConn := func(info httptrace.GotConnInfo) {
		address, isTCP := info.Conn.RemoteAddr().(*net.TCPAddr)
		r.mu.Lock()
		defer r.mu.Unlock()
		h := r.hosts[name]
		isGuess.Store(isTCP && h != nil && h.guessed[address.AddrPort().Addr().Unmap().String()])
	}
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: gotConn}), isGuess.Load
}

// begin returns the lookup for a try, and the time from which results count as fresh. A slow result also serves the
// later tries of a call that was waiting for it.
func (r *resolver) begin(ctx context.Context, name string) (_ *lookup, since time.Time) {
	since, ok := ctx.Value(callStartKey{}).(time.Time)
	if !ok {
		since = time.Now()
	} else if time.Since(since) > lateResultAgeMax {
		since = time.Now().Add(-lateResultAgeMax)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	h := r.hosts[name]
	if h == nil { // A transport wrapper has changed the URL.
		h = newHost()
		r.hosts[name] = h
	}
	if l := h.last; l != nil && l.err == nil && l.ended.After(since) && l.ended.Sub(l.began) >= slowLookup {
		return l, since
	}
	l := r.lookUp(name, h)
	if h.queries == 1 && time.Now().After(l.hedgeAt) {
		r.startQuery(name, h)
	}
	return l, since
}

// isQuick waits until the lookup ends or turns out to be slow. In that case it looks up the other endpoints too, so that
// the next try does not have to start from the beginning.
func (r *resolver) isQuick(l *lookup, since time.Time) bool {
	if l.endsBy(l.began.Add(slowLookup)) {
		return true
	}
	r.lookUpAll(func(last *lookup) bool { return last.ended.Before(since) })
	return false
}

func (r *resolver) lookUpAll(isOutdated func(last *lookup) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, h := range r.hosts {
		if h.last == nil || isOutdated(h.last) {
			r.lookUp(name, h)
		}
	}
}

// lookUp returns the pending lookup of the name, or starts one. The caller holds the mutex.
func (r *resolver) lookUp(name string, h *host) *lookup {
	if h.pending == nil {
		h.pending = &lookup{began: time.Now(), done: make(chan struct{})}
		r.startQuery(name, h)
	}
	return h.pending
}

// startQuery starts a query for the pending lookup. The caller holds the mutex.
func (r *resolver) startQuery(name string, h *host) {
	isHedge := !h.pending.hedgeAt.IsZero()
	h.pending.hedgeAt = time.Now().Add(hedgeAfter)
	h.queries++
	go r.run(name, h, h.pending, isHedge)
}

func (r *resolver) run(name string, h *host, l *lookup, isHedge bool) {
	// Unlike LookupIPAddr, LookupHost does not merge concurrent queries for a name.
	addresses, err := net.DefaultResolver.LookupHost(r.life, name)
	r.mu.Lock()
	h.queries--
	if h.pending != l || isHedge && err != nil {
		r.mu.Unlock()
		return
	}
	defer close(l.done)
	l.addresses, l.err, l.ended = addresses, err, time.Now()
	hasMoved := false
	if l.err == nil {
		for _, address := range l.addresses {
			delete(h.guessed, address)
		}
		hasMoved = slices.ContainsFunc(h.known, func(address string) bool { return h.guessed[address] })
		h.known = l.addresses
	}
	h.pending, h.last = nil, l
	r.mu.Unlock()
	if hasMoved {
		r.onMoved()
	}
}

func (l *lookup) endsBy(deadline time.Time) bool {
	select {
	case <-l.done:
		return true
	default:
	}
	timer := time.NewTimer(time.Until(deadline))
	defer timer.Stop()
	select {
	case <-l.done:
		return true
	case <-timer.C:
		return false
	}
}
