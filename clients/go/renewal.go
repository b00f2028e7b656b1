package holdfast

import (
	"context"
	"slices"
	"time"
)

const earlyRenewalMin = 250 * time.Millisecond

func (l *lease) keepRenewing() {
	c, ttl := l.client, l.grant.TTL.duration()
	for {
		if c.now.sleep(l.life, l.renewalDue()) != nil || l.err() != nil {
			return
		}
		if l.renew(l.life, l.deadline()) != nil {
			// Keep retrying, because permissions or certificates may be fixed before the lease expires.
			_ = c.now.sleep(l.life, c.now()+min(ttl/10, time.Second))
		}
	}
}

func (l *lease) renewalDue() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	interval := l.grant.TTL.duration() / 3
	if l.spec.renewsEarly {
		interval = min(interval, max((l.renewed-l.sent)/4, earlyRenewalMin))
	}
	return l.renewed + interval
}

func (l *lease) renew(ctx context.Context, until time.Duration) error {
	r := l.client.retries()
	r.until, r.renewing, r.pauseMax = until, l, min(l.grant.TTL.duration()/10, r.pauseMax)
	result := call(ctx, r, l.spec.action(forRenewal, l.token, l.grant.SessionID), l.spec.ownGrant(l.token))
	if result.err != nil {
		l.noteTrouble(result.err)
		return l.loseIfRefused(result.err)
	}
	l.extend(result.response, result.sent)
	for _, member := range l.currentMembers() {
		if slices.ContainsFunc(result.response.Forced, func(g Grant) bool { return g.Fence == member.grant.Fence }) {
			_ = member.lose(LostForced, nil)
		}
	}
	return nil
}

func (l *lease) noteTrouble(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.trouble = err
}
