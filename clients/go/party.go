package holdfast

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
)

// newOwner appends a random number to the label, because other processes may have the same label.
func (c *Client) newOwner() string {
	var number [4]byte
	_, _ = rand.Read(number[:]) // It never returns an error.
	return fmt.Sprintf("%s/%d", c.label, binary.BigEndian.Uint32(number[:]))
}

// setDefaultOwner gives a nested lock the owner of the enclosing hold, so that the cluster can detect deadlocks.
// Concurrent nested locks are independent of each other, so only one at a time inherits the owner.
func (c *Client) setDefaultOwner(ctx context.Context, s *spec) {
	s.isOwnerDefault = true
	if outer := c.enclosingHold(ctx, s); outer != nil && !outer.isOwnerLent.Swap(true) {
		s.owner, s.lender = outer.spec.owner, outer
	} else {
		s.owner = c.newOwner()
	}
}

// enclosingHold returns the caller's innermost hold that has a default owner, or nil.
func (c *Client) enclosingHold(ctx context.Context, s *spec) *lease {
	var ofContext *lease
	for _, l := range c.holdsAround(ctx) {
		// Two holders of the same lock need different owners.
		if _, isSameLock := l.spec.shares[s.name()]; !isSameLock && l.spec.isOwnerDefault && l.err() == nil {
			ofContext = l
			break
		}
	}
	// Prefer the context's hold, unless this goroutine has acquired a newer one.
	own := c.goroutines.lender()
	if own != nil && !s.takesPermits() && (ofContext == nil || own.grant.Fence > ofContext.grant.Fence) {
		return own
	}
	return ofContext
}

// refuseWaitForItself fails if the caller's own holds block a lock: those that ctx runs under, and those of its
// goroutine. The goroutine's holds are ignored if the call specifies a different Owner.
func (c *Client) refuseWaitForItself(ctx context.Context, s *spec) error {
	for _, name := range s.names {
		if s.isBlockedBy(c.holdsAround(ctx), name) {
			return &DeadlockError{[]string{name}, "this call's context belongs to a hold of that lock, and locks are not reentrant"}
		}
		own := c.goroutines.newest(name)
		isOwn := own != nil && (s.owner == "" || s.owner == own.spec.owner)
		if isOwn && s.isBlockedBy([]*lease{own}, name) {
			return &DeadlockError{[]string{name}, "this goroutine holds that lock, which is not reentrant; " +
				"if another goroutine will release it, call Detach on the hold"}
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

func (s *spec) isBlockedBy(holds []*lease, name string) bool {
	wanted := s.shares[name]
	permits := wanted.permits
	for _, l := range holds {
		if held, ok := l.spec.shares[name]; ok && l.err() == nil {
			permits += held.permits
			mayFit := permits <= wanted.limit || s.anyLimit // Only the cluster knows the current limit.
			if wanted.permits > 0 && held.permits > 0 && mayFit || wanted.shared && held.shared {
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
		if refusalCode(err) != "" { // The caller may not have read permission.
			continue
		} else if err != nil {
			return err
		}
		for _, holder := range lock.Holders {
			fits := wanted.shared && holder.Mode == "shared" || wanted.permits > 0 && wanted.permits+holder.Permits <= lock.Limit
			if holder.Fence == enclosing.Fence && !holder.Releasing && !fits {
				return &DeadlockError{[]string{lock.Name}, "this process already runs under that lock; remove the inner lock"}
			}
		}
	}
	return nil
}
