package holdfast

import (
	"context"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
)

// goroutines tracks which goroutine acquired each hold, for callers that do not propagate the hold's context. This is a
// heuristic, used only for deadlock detection. It also tracks which goroutines are running a callback, which is exact.
type goroutines struct {
	mu        sync.Mutex // Also guards lease.taker.
	holds     map[goroutineKey][]*lease
	workDepth map[string]int  // How many calls of Do, OnSchedule, Once and Lead each goroutine is in.
	sawClose  map[string]bool // Which of those goroutines got an error that reports the close.
}

// A goroutineKey with an empty name lists the holds whose owner nested locks may inherit.
type goroutineKey struct{ goroutine, name string }

// A taker is the call that acquired a hold. Servers reuse goroutines, so it only applies until that call's context
// ends.
type taker struct {
	goroutine string
	done      <-chan struct{}
}

// goroutineID reads the number in "goroutine 7 [running]".
func goroutineID() string {
	var stack [32]byte
	header := string(stack[:runtime.Stack(stack[:], false)])
	return strings.Fields(header)[1]
}

func (g *goroutines) remember(ctx context.Context, l *lease) {
	// Skip holds that other goroutines probably use: permits, and locks acquired with an HTTP request's uncancellable
	// context, which indicates background work.
	if l.spec.takesPermits() || ctx.Done() == nil && ctx.Value(http.ServerContextKey) != nil {
		return
	}
	caller := taker{goroutineID(), ctx.Done()}
	g.mu.Lock()
	defer g.mu.Unlock()
	if l.life.Err() == nil {
		l.taker = caller
		for _, key := range keysOf(l) {
			g.holds[key] = append(g.holds[key], l)
		}
	}
}

func (g *goroutines) forget(l *lease) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, key := range keysOf(l) {
		g.holds[key] = slices.DeleteFunc(g.holds[key], func(other *lease) bool { return other == l })
		if len(g.holds[key]) == 0 {
			delete(g.holds, key)
		}
	}
}

// detach stops tracking a hold. The hold keeps its owner, so this goroutine's later locks must not inherit it.
func (g *goroutines) detach(l *lease) {
	g.forget(l)
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.holds, goroutineKey{l.taker.goroutine, ""})
}

// newest returns this goroutine's last hold under the key's name, or nil.
func (g *goroutines) newest(name string) *lease {
	key := goroutineKey{goroutineID(), name}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, l := range slices.Backward(g.holds[key]) {
		if !isClosed(l.taker.done) {
			return l
		}
	}
	return nil
}

// lender returns this goroutine's last hold with a default owner, or nil.
func (g *goroutines) lender() *lease { return g.newest("") }

func (g *goroutines) enterWork() (leave func()) {
	goroutine := goroutineID()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.workDepth[goroutine]++
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.workDepth[goroutine]--; g.workDepth[goroutine] == 0 {
			delete(g.workDepth, goroutine)
			delete(g.sawClose, goroutine)
		}
	}
}

func (g *goroutines) isInsideWork() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.workDepth[goroutineID()] > 0
}

func (g *goroutines) noteClose() {
	goroutine := goroutineID()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.workDepth[goroutine] > 0 {
		g.sawClose[goroutine] = true
	}
}

func (g *goroutines) knowsOfClose() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.sawClose[goroutineID()]
}

func keysOf(l *lease) (keys []goroutineKey) {
	for _, name := range l.spec.names {
		keys = append(keys, goroutineKey{l.taker.goroutine, name})
	}
	if l.spec.isOwnerDefault {
		keys = append(keys, goroutineKey{l.taker.goroutine, ""})
	}
	return keys
}
