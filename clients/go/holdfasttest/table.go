package holdfasttest

import (
	"encoding/json"
	"slices"
	"strconv"

	"holdfast.example/holdfast"
)

// table is a minimal lock state machine. Times are in milliseconds.
type table struct {
	now         int64
	fence       int64
	attempts    []*attempt // Holders and waiters, in their order of arrival.
	byToken     map[string]*attempt
	sessions    []*session // The id is the index plus one.
	runs        map[string]run
	openPeriods map[string]openPeriod
	delays      map[string]int64 // Until when a lock is blocked.
	events      []holdfast.Event
}

// An attempt is an acquire request and its current state.
type attempt struct {
	claim
	Locks    []*claim
	Token    string
	Owner    string
	Session  string
	Metadata json.RawMessage
	Value    json.RawMessage
	Done     bool
	To       string
	Schedule string
	TTL      int64 `json:"ttl_ms"`
	Wait     int64 `json:"wait_ms"`
	Delay    int64 `json:"delay_ms"`
	MinHold  int64 `json:"min_hold_ms"`
	MaxHold  int64 `json:"max_hold_ms"`
	Once     struct {
		Period int64 `json:"period_ms"`
	}

	granted, queued, releasing bool
	arrivedAt, grantedAt       int64
	hasCallTime                bool // Whether it is a tolerant run, to which calledAt and periodEnd apply.
	calledAt, periodEnd        int64
	completed                  bool
	refusal                    object // The response to its token after its end.
}

// A claim is an attempt's share of one lock.
type claim struct {
	holdfast.Grant
	Mode           string
	Permits, Limit int
}

type session struct {
	token  string
	ttl    int64
	ended  bool
	forced []holdfast.Grant
}

// An ending is the event emitted when a hold ends, and the error code that its token gets afterwards.
type ending struct{ event, code string }

var (
	released   = ending{"released", "lease_released"}
	handedOver = ending{"handed_over", "lease_released"}
	expired    = ending{"expired", "lease_expired"}
	forced     = ending{"forced", "lease_forced"}
)

func newTable() table {
	// Real fences do not fit into 32 bits either.
	return table{
		fence: 1 << 48, byToken: map[string]*attempt{}, runs: map[string]run{}, openPeriods: map[string]openPeriod{},
		delays: map[string]int64{},
	}
}

func (a *attempt) claimOf(name string) *claim {
	if i := slices.IndexFunc(a.Locks, func(c *claim) bool { return c.Name == name }); i >= 0 {
		return a.Locks[i]
	}
	return nil
}

func (t *table) matching(keep func(*attempt) bool) []*attempt {
	return slices.DeleteFunc(slices.Clone(t.attempts), func(a *attempt) bool { return !keep(a) })
}

func (t *table) holders(name string) []*attempt {
	return t.matching(func(a *attempt) bool { return a.granted && a.claimOf(name) != nil })
}

func (t *table) add(a *attempt) {
	t.byToken[a.Token], a.arrivedAt = a, t.now
	for _, other := range t.attempts {
		for _, wanted := range a.Locks {
			if used := other.claimOf(wanted.Name); used != nil && used.Limit != wanted.Limit {
				a.refusal = object{"code": "limit_conflict", "name": used.Name, "limit": used.Limit}
				return
			}
		}
	}
	t.attempts = append(t.attempts, a)
	t.grantWaiters()
	if !a.granted && a.refusal == nil && a.Wait > 0 {
		a.queued = true
		t.record(a, "queued")
	}
}

// grantWaiters ends the holds whose time has elapsed, and then grants locks to waiters in queue order.
func (t *table) grantWaiters() {
	for _, a := range t.matching(func(a *attempt) bool { return a.granted }) {
		if a.releasing && t.now >= a.grantedAt+a.MinHold {
			t.end(a, released)
		} else if a.MaxHold > 0 && t.now >= a.grantedAt+a.MaxHold {
			t.end(a, expired)
		}
	}
	queued := map[string]bool{}
	for _, a := range t.matching(func(a *attempt) bool { return !a.granted }) {
		switch done := t.alreadyDone(a); {
		case done != nil:
			t.end(a, released)
			a.refusal = done
		case slices.ContainsFunc(a.Locks, func(c *claim) bool { return queued[c.Name] || !t.fits(c) }):
			for _, c := range a.Locks {
				queued[c.Name] = true
			}
		default:
			t.grant(a)
		}
	}
}

func (t *table) fits(wanted *claim) bool {
	permits := wanted.Permits
	for _, holder := range t.holders(wanted.Name) {
		held := holder.claimOf(wanted.Name)
		if permits += held.Permits; wanted.Limit == 0 && (wanted.Mode != "shared" || held.Mode != "shared") {
			return false
		}
	}
	return permits <= wanted.Limit && t.now >= t.delays[wanted.Name]
}

func (t *table) grant(a *attempt) {
	for _, c := range a.Locks {
		t.fence++
		c.Fence = t.fence
		for slot, holders := 0, t.holders(c.Name); len(c.Slots) < c.Permits; slot++ {
			if !slices.ContainsFunc(holders, func(h *attempt) bool { return slices.Contains(h.claimOf(c.Name).Slots, slot) }) {
				c.Slots = append(c.Slots, slot)
			}
		}
	}
	a.granted, a.grantedAt, a.periodEnd = true, t.now, t.periodEnd(a)
	t.record(a, "acquired")
}

func (t *table) release(a *attempt, done bool) {
	if done && a.granted && !a.releasing && a.Once.Period > 0 {
		t.completeRun(a)
	}
	if a.releasing = true; !a.granted {
		t.end(a, released)
	}
}

func (t *table) end(a *attempt, how ending) {
	t.attempts = t.matching(func(other *attempt) bool { return other != a })
	a.refusal = object{"code": how.code}
	if a.granted {
		t.record(a, how.event)
	} else if a.queued {
		t.record(a, "left")
	}
	if a.granted && a.hasCallTime && !a.completed {
		t.openPeriods[a.Name] = openPeriod{a.Once.Period, a.periodEnd}
	}
	if how == forced || how == expired {
		t.delays[a.Locks[0].Name] = t.now + a.Delay
	}
	if s := t.session(a.Session); s != nil && how == forced {
		s.forced = append(s.forced, a.Locks[0].Grant)
	}
}

func (t *table) session(id string) *session {
	if n, err := strconv.Atoi(id); err == nil && n >= 1 && n <= len(t.sessions) {
		return t.sessions[n-1]
	}
	return nil
}

func (t *table) record(a *attempt, kind string) {
	var done *bool
	if completed := a.completed; a.granted && a.refusal != nil && a.Once.Period > 0 { // A run has ended.
		done = &completed
	}
	for _, c := range a.Locks {
		t.events = append(t.events, holdfast.Event{
			Kind: kind, Seq: uint64(len(t.events)) + 1, Name: c.Name, Owner: a.Owner, Fence: c.Fence, Mode: c.Mode,
			Slots: c.Slots, Metadata: a.Metadata, Done: done,
		})
	}
}

func (t *table) info(name string) holdfast.LockInfo {
	info := holdfast.LockInfo{Name: name, Seq: uint64(len(t.events))}
	for _, a := range t.matching(func(a *attempt) bool { return a.claimOf(name) != nil }) {
		c := a.claimOf(name)
		if info.Limit = c.Limit; !a.granted {
			info.QueueLength++
			continue
		}
		info.Holders = append(info.Holders, holdfast.Holder{
			Owner: a.Owner, Fence: c.Fence, Mode: c.Mode, Permits: c.Permits, Slots: c.Slots, Metadata: a.Metadata,
			Releasing: a.releasing,
		})
	}
	return info
}

func (t *table) queue(name string) (waiters []object) {
	for _, a := range t.matching(func(a *attempt) bool { return !a.granted && a.claimOf(name) != nil }) {
		waiters = append(waiters, object{"owner": a.Owner})
	}
	return waiters
}
