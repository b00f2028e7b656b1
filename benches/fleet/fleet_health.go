package main

import (
	"sync"
	"time"
)

// health records whether one client's requests succeed.
type health struct {
	mu          sync.Mutex
	isFailing   bool
	servedAt    time.Time
	recoveredAt time.Time // The first success after the latest failure.
}

func (h *health) fail() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.isFailing = true
}

func (h *health) succeed(now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.isFailing {
		h.recoveredAt = now
	}
	h.isFailing, h.servedAt = false, now
}

// recoveryOf returns when the last client recovered, or since if none has failed. It also counts the clients that are
// still failing or have had no response since then.
func recoveryOf(clients []*health, since time.Time) (recoveredAt time.Time, failing int) {
	recoveredAt = since
	for _, h := range clients {
		h.mu.Lock()
		if h.isFailing || h.servedAt.Before(since) {
			failing++
		}
		if h.recoveredAt.After(recoveredAt) {
			recoveredAt = h.recoveredAt
		}
		h.mu.Unlock()
	}
	return recoveredAt, failing
}
