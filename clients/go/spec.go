package holdfast

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"time"
)

type kind int

const (
	oneLock kind = iota
	manyLocks
	election
	session
)

// A spec describes what to acquire. It builds the requests and validates their responses.
type spec struct {
	kind           kind
	names          []string
	shares         map[string]share
	share          share // For the locks without one of their own.
	anyLimit       bool
	wait           time.Duration
	owner          string
	isOwnerDefault bool
	lender         *lease // The enclosing hold whose owner this one uses.
	interval       time.Duration
	strict         bool
	calledAt       *time.Duration // For a tolerant run: when the caller began to acquire. Its period counts from then.
	isWaitDefault  bool           // Whether OnSchedule or Once has chosen the wait, instead of its caller.
	renewsEarly    bool           // Whether other machines may be waiting for a renewal, as proof that the holder is alive.
	session        *lease
	fields         map[string]any // The rest of the acquire's body.
}

// A share is how much of a lock to take. The zero value is all of it.
type share struct {
	shared         bool
	permits, limit int
}

func newSpec(kind kind, names []string, options []Option) (*spec, error) {
	s := &spec{kind: kind, names: slices.Clone(names), shares: map[string]share{}, wait: forever, fields: map[string]any{}}
	for _, name := range names {
		if err := checkName(name); err != nil {
			return nil, err
		}
		s.shares[name] = share{}
	}
	if err := s.apply(options); err != nil {
		return nil, err
	}
	if s.interval > 0 {
		s.fields["once"] = once{inMillis(s.period())}
	}
	if err := s.checkCombination(); err != nil {
		return nil, err
	}
	if s.session == nil && s.fields["ttl_ms"] == nil {
		s.fields["ttl_ms"] = inMillis(ttlDefault)
	}
	return s, nil
}

func (s *spec) checkCombination() error {
	onlyTTL := len(s.fields) == 0 || len(s.fields) == 1 && s.fields["ttl_ms"] != nil
	switch {
	case s.share.shared && s.share.permits > 0:
		return invalid("set either Shared or Permits, not both")
	case s.hasSchedule() && s.interval > 0:
		return invalid("set either a schedule or an interval, not both")
	case s.hasSchedule() && s.kind == election:
		return invalid("an election cannot have a schedule; use OnSchedule")
	case s.strict && s.interval == 0:
		return invalid("Strict needs an interval: use it with Once or Every")
	case s.session != nil && s.fields["ttl_ms"] != nil:
		return invalid("a lock in a session uses the session's lease; do not set TTL")
	case s.kind == election && s.shares[s.name()] != share{}:
		return invalid("an election has one leader; do not set Shared or Permits")
	case s.kind == session && (!onlyTTL || s.share != share{}):
		return invalid("OpenSession takes only TTL and Owner")
	case s.kind == manyLocks && !onlyTTL:
		return invalid("LockMany takes only TTL, Wait, Owner, Shared, Permits, AnyLimit and For")
	case s.kind == manyLocks && (len(s.names) == 0 || len(s.names) > manyMax || len(s.shares) < len(s.names)):
		return invalid("LockMany takes 1 to %d distinct names, but got %d (%d distinct)", manyMax, len(s.names), len(s.shares))
	}
	return nil
}

func (s *spec) hasSchedule() bool { return s.fields["schedule"] != nil }

// isRun reports whether the hold is the run of a job.
func (s *spec) isRun() bool { return s.hasSchedule() || s.fields["once"] != nil }

type once struct {
	Period millis `json:"period_ms"`
}

// period is the interval minus a tolerance, so that scheduler jitter does not cause a run to be skipped.
func (s *spec) period() time.Duration {
	if s.strict {
		return s.interval
	}
	return s.interval - max(s.interval/10, min(s.interval/4, time.Minute))
}

// name returns the first lock, or "" for a session.
func (s *spec) name() string {
	if s.kind == session {
		return ""
	}
	return s.names[0]
}

func (s *spec) takesPermits() bool {
	return slices.ContainsFunc(s.names, func(name string) bool { return s.shares[name].permits > 0 })
}

// adoptLimit switches to the limit that a "limit_conflict" reports, and returns false if the caller does not accept it.
func (s *spec) adoptLimit(conflict problem) bool {
	name := cmp.Or(conflict.Name, s.name())
	own := s.shares[name]
	if !s.anyLimit || own.permits == 0 || own.permits > conflict.Limit || own.limit == conflict.Limit {
		return false
	}
	s.shares[name] = share{permits: own.permits, limit: conflict.Limit}
	return true
}

func (s *spec) acquire(token string, wait time.Duration) request {
	body := maps.Clone(s.fields)
	body["token"], body["owner"] = token, s.owner
	if s.kind == session {
		return request{path: "/v1/sessions", body: body}
	}
	body["wait_ms"] = inMillis(wait)
	switch s.kind {
	case manyLocks:
		var locks []map[string]any
		for _, name := range s.names {
			locks = append(locks, s.shares[name].addTo(map[string]any{"name": name}))
		}
		body["locks"] = locks
		return request{path: "/v1/acquire", body: body}
	case election:
		return request{path: namedPath("elections", s.name(), "/campaign"), body: body}
	default:
		return request{path: namedPath("locks", s.name(), "/acquire"), body: s.shares[s.name()].addTo(body), calledAt: s.calledAt}
	}
}

func (s share) addTo(body map[string]any) map[string]any {
	if s.shared {
		body["mode"] = "shared"
	} else if s.permits > 0 {
		body["permits"], body["limit"] = s.permits, s.limit
	}
	return body
}

// action returns the request for a renewal or a release.
func (s *spec) action(p purpose, token, sessionID string) request {
	verb := "renew"
	if p == forRelease {
		verb = "release"
	}
	body := map[string]any{"token": token}
	switch s.kind {
	case session:
		if p == forRelease {
			verb = "end"
		}
		return request{path: "/v1/sessions/" + url.PathEscape(sessionID) + "/" + verb, body: body, purpose: p}
	case manyLocks:
		body["names"] = s.names
		return request{path: "/v1/" + verb, body: body, purpose: p}
	default:
		return request{path: namedPath("locks", s.name(), "/"+verb), body: body, purpose: p}
	}
}

// grantResponse is the response to an acquire or a renewal of any kind.
type grantResponse struct {
	Grant
	Grants    []Grant `json:"grants"`
	Token     string  `json:"token"`
	TTL       millis  `json:"ttl_ms"`
	MaxLeft   *millis `json:"max_left_ms"`
	SessionID string  `json:"id"`
	Forced    []Grant `json:"forced"`
}

// ownGrant returns a check that rejects grants for other tokens, such as a cached response to another client. The check
// also sorts the grants of an accepted response to match the requested names.
func (s *spec) ownGrant(token string) func(*grantResponse) bool {
	return func(response *grantResponse) bool {
		found := append(response.Grants, response.Grant)
		response.Grants = nil
		for _, name := range s.names {
			i := slices.IndexFunc(found, func(g Grant) bool { return g.Name == name && g.Fence > 0 })
			if i < 0 {
				return false
			}
			response.Grants = append(response.Grants, found[i])
		}
		if asked, ok := s.fields["ttl_ms"].(millis); ok {
			response.TTL = min(response.TTL, asked)
		}
		return response.Token == token && response.TTL >= inMillis(ttlMin) && (s.kind != session || response.SessionID != "")
	}
}
