package holdfast

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

// A party is a goroutine with the holds that it took and has not detached. They share a default owner, so that the
// cluster finds cycles among goroutines. Permits belong to no party: one goroutine usually takes them for many others.
type party struct {
	goroutine string
	owner     string
	holds     map[string][]*lease // By the name of the lock.
}

type parties struct {
	label       string
	mu          sync.Mutex // Also guards lease.party.
	byGoroutine map[string]*party
}

// ownerCount numbers the default owners of all clients in this process.
var ownerCount atomic.Uint64

// goroutineID reads the number in "goroutine 7 [running]". It is used only to find deadlocks, never for exclusion.
func goroutineID() string {
	var stack [32]byte
	id, _, _ := strings.Cut(strings.TrimPrefix(string(stack[:runtime.Stack(stack[:], false)]), "goroutine "), " ")
	return id
}

func (p *parties) newOwner() string { return fmt.Sprintf("%s/%d", p.label, ownerCount.Add(1)) }

// defaultOwner returns the owner of the goroutine's holds, or a new one.
func (p *parties) defaultOwner(goroutine string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if party := p.byGoroutine[goroutine]; party != nil && party.owner != "" {
		return party.owner
	}
	return p.newOwner()
}

// join adds a hold to the goroutine's party. The owner is "" if the user has chosen it.
func (p *parties) join(goroutine, owner string, l *lease) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l.life.Err() != nil {
		return
	}
	if p.byGoroutine[goroutine] == nil {
		p.byGoroutine[goroutine] = &party{goroutine: goroutine, holds: map[string][]*lease{}}
	}
	l.party = p.byGoroutine[goroutine]
	l.party.owner = cmp.Or(owner, l.party.owner)
	for _, name := range l.spec.names {
		l.party.holds[name] = append(l.party.holds[name], l)
	}
}

// detach also retires the party's owner, which the hold keeps.
func (p *parties) detach(l *lease) {
	p.mu.Lock()
	if l.party != nil {
		l.party.owner = ""
	}
	p.mu.Unlock()
	p.leave(l)
}

func (p *parties) leave(l *lease) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l.party == nil {
		return
	}
	holds := l.party.holds
	for _, name := range l.spec.names {
		if holds[name] = slices.DeleteFunc(holds[name], func(other *lease) bool { return other == l }); len(holds[name]) == 0 {
			delete(holds, name)
		}
	}
	if len(holds) == 0 {
		delete(p.byGoroutine, l.party.goroutine)
	}
	l.party = nil
}

func (p *parties) holdsOf(goroutine, name string) []*lease {
	p.mu.Lock()
	defer p.mu.Unlock()
	if party := p.byGoroutine[goroutine]; party != nil {
		return slices.Clone(party.holds[name])
	}
	return nil
}

// refuseWaitForItself fails if the caller's own holds block a lock: those that ctx runs under, and those of its
// goroutine. A call with another Owner than the hold's stands for somebody else.
func (c *Client) refuseWaitForItself(ctx context.Context, goroutine string, s *spec) error {
	for _, name := range s.names {
		if blocks(c.holdsAround(ctx), name, s.shares[name]) {
			return &DeadlockError{[]string{name}, "the context of this call runs under that lock, which is not reentrant"}
		}
		own := slices.DeleteFunc(c.parties.holdsOf(goroutine, name), func(l *lease) bool {
			return s.owner != "" && s.owner != l.spec.owner
		})
		if blocks(own, name, s.shares[name]) {
			return &DeadlockError{[]string{name}, "this goroutine holds that lock, which is not reentrant; " +
				"if another goroutine is to release it, call Detach on the hold"}
		}
	}
	return nil
}

// holdsAround returns this client's holds whose contexts ctx is derived from.
func (c *Client) holdsAround(ctx context.Context) (holds []*lease) {
	if ctx.Done() == nil { // It has left them with context.WithoutCancel.
		return nil
	}
	for l, _ := ctx.Value(leaseKey{}).(*lease); l != nil; l = l.outer {
		if l.client == c {
			holds = append(holds, l)
		}
	}
	return holds
}

func blocks(holds []*lease, name string, wanted share) bool {
	permits := wanted.permits
	for _, l := range holds {
		if held, ok := l.spec.shares[name]; ok && l.err() == nil {
			permits += held.permits
			if wanted.permits > 0 && held.permits > 0 && permits <= wanted.limit || wanted.shared && held.shared {
				continue
			}
			return true
		}
	}
	return false
}

// enclosingHolds parses HOLDFAST_HOLDS, which has a line "FENCE NAME" for each hold.
func enclosingHolds(lines string) (holds []Grant) {
	for line := range strings.SplitSeq(lines, "\n") {
		number, name, _ := strings.Cut(line, " ")
		if fence, err := strconv.ParseInt(number, 10, 64); err == nil {
			holds = append(holds, Grant{Name: name, Fence: fence})
		}
	}
	return holds
}

// refuseWaitForEnclosing fails if a `holdfast lock` around this process blocks a lock: it renews until we end.
func (c *Client) refuseWaitForEnclosing(ctx context.Context, s *spec) error {
	for _, enclosing := range c.enclosing {
		wanted, ok := s.shares[enclosing.Name]
		if !ok {
			continue
		}
		lock, err := c.Get(ctx, enclosing.Name)
		if refusalCode(err) != "" { // The caller may lack the right to read.
			continue
		} else if err != nil {
			return err
		}
		for _, holder := range lock.Holders {
			fits := wanted.shared && holder.Mode == "shared" || wanted.permits > 0 && wanted.permits+holder.Permits <= lock.Limit
			if holder.Fence == enclosing.Fence && !holder.Releasing && !fits {
				return &DeadlockError{[]string{lock.Name}, "this program runs under that lock; leave the inner lock out"}
			}
		}
	}
	return nil
}
