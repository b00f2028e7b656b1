package holdfast

import (
	"context"
	"errors"
	"time"
)

// briefly is how long to wait for a release if the caller's context has ended or the result is not needed.
const briefly = time.Second

// A releaseMode says how the work under the lock ended.
type releaseMode int

const (
	unfinished releaseMode = iota
	completed
	abandoned // The caller never got the grant.
)

// release ends the lease, and frees it in the cluster. That continues in the background if ctx ends.
func (l *lease) release(ctx context.Context, mode releaseMode) error {
	released := l.startRelease(mode)
	if err := l.err(); errors.Is(err, ErrLost) {
		if l.completesRun(mode) {
			<-released // The shutdown must not end the lock's session first.
		} else {
			awaitBriefly(released)
		}
		return l.client.tell(err)
	}
	select {
	case <-released:
	case <-ctx.Done():
		if !awaitBriefly(released) {
			return contextError(ctx)
		}
	}
	return l.releaseErr
}

// startRelease returns a channel that is closed when the release has its result. Only the first call counts.
func (l *lease) startRelease(mode releaseMode) <-chan struct{} {
	l.releaseOnce.Do(func() {
		l.isReleasing.Store(true)
		_ = l.err() // A deadline that is over comes before the release.
		lost := errors.Is(l.end(ErrReleased), ErrLost)
		if session := l.spec.session; session != nil && session.err() != nil && !l.completesRun(mode) {
			close(l.released) // The end of the session frees the lock.
			return
		}
		sessionID := ""
		if l.spec.kind == session {
			sessionID = l.grant.SessionID
		}
		req := l.spec.action(forRelease, l.token, sessionID)
		if lost || mode == abandoned {
			delete(req.body, "names") // With names, the cluster releases nothing if one of them is not held.
		}
		if l.completesRun(mode) {
			req.body["done"] = true
		}
		l.client.spawn(func() { l.free(req, mode) })
	})
	return l.released
}

// completesRun reports whether the release marks a run as done. A closing client keeps its leases, so its runs count.
func (l *lease) completesRun(mode releaseMode) bool {
	if lost := (*LostError)(nil); errors.As(l.err(), &lost) && lost.Reason != LostClosed {
		return false
	}
	return mode == completed && l.spec.isRun()
}

// endWithoutRelease ends a lease that another client takes over. A later release does nothing.
func (l *lease) endWithoutRelease() error {
	ending := l.end(ErrReleased)
	l.releaseOnce.Do(func() { close(l.released) })
	return ending
}

func (l *lease) free(req request, mode releaseMode) {
	c := l.client
	err := c.sendRelease(req)
	switch reason := lossByCode[refusalCode(err)]; {
	case err == nil || reason == LostReleased:
	case reason == "":
		l.releaseErr = err
		c.warn("the release failed, so the lock may stay locked until its lease expires", "lock", l.spec.name(), "error", err)
	default:
		if l.spec.kind == manyLocks && req.body["names"] != nil {
			_ = c.sendRelease(request{path: req.path, body: map[string]any{"token": l.token}, purpose: forRelease}) // Frees the other locks.
		}
		l.mu.Lock()
		if !errors.Is(l.ending, ErrLost) {
			l.ending = &LostError{Name: l.spec.name(), Reason: reason}
		}
		l.releaseErr = l.ending
		l.mu.Unlock()
	}
	close(l.released)

	// The release can overtake the acquire that it undoes.
	if mode == abandoned && refusalCode(err) == "not_holder" && c.now.sleep(c.calls, c.now()+briefly) == nil {
		err = c.sendRelease(req)
	}
	// A lock in a session never expires, so its release is retried as long as the session lives.
	for session := l.spec.session; session != nil && errors.Is(err, ErrUnreachable); err = c.sendRelease(req) {
		if c.now.sleep(session.life, c.now()+briefly) != nil {
			return
		}
	}
}

func (c *Client) sendRelease(req request) error {
	type response struct{ Released any } // The end of a session has a count here.
	return call(c.background, c.retries(), req, func(a *response) bool { return a.Released != nil && a.Released != false }).err
}

func awaitBriefly(done <-chan struct{}) bool {
	timer := time.NewTimer(briefly)
	defer timer.Stop()
	select {
	case <-done:
		return true
	case <-timer.C:
		return false
	}
}
