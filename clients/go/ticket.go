package holdfast

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"strings"
)

const ticketPrefix = "hft1_"

// A ticket is a serialised hold. The TypeScript client has the same format.
type ticket struct {
	Token  string `json:"token"`
	Target struct {
		Kind   string        `json:"kind"`
		Claims []ticketClaim `json:"claims"`
		Fields struct {
			Owner    string `json:"owner"`
			Once     *once  `json:"once,omitempty"`
			Schedule string `json:"schedule,omitempty"`
		} `json:"fields"`
	} `json:"target"`
}

type ticketClaim struct {
	Name    string `json:"name"`
	Mode    string `json:"mode,omitempty"`
	Permits int    `json:"permits,omitempty"`
	Limit   int    `json:"limit,omitempty"`
}

// Export cancels the hold's context, stops renewing without releasing, and returns a secret ticket. Stop the work
// first. Another process must call [Client.Adopt] before the lease expires. Releasing h afterwards does nothing.
func (h *Held) Export() (string, error) {
	if h.lease.spec.session != nil {
		return "", invalid("a lock in a session cannot be exported; take it with TTL instead")
	}
	if err := h.Err(); err != nil {
		return "", err
	}
	if err := h.lease.endWithoutRelease(); errors.Is(err, ErrLost) {
		return "", err
	}
	return writeTicket(h.lease.spec, h.lease.token)
}

// Adopt takes over a hold from [Held.Export], keeping its fencing token. It fails with [ErrLost] if the lock is no
// longer held, and is safe to retry after any other error. Give a ticket to only one process.
func (c *Client) Adopt(ctx context.Context, ticket string) (*Held, error) {
	s, token, err := readTicket(ticket)
	if err != nil {
		return nil, err
	}
	calling, leave := c.enter(ctx)
	defer leave()
	l := newLease(ctx, c, s, token)
	result := call(calling, c.retries(), s.action(forRenewal, token, ""), s.ownGrant(token))
	if err = l.loseIfRefused(result.err); err == nil {
		err = l.begin(calling, result.response, result.sent)
	}
	if err != nil {
		_ = l.endWithoutRelease()
		return nil, c.tell(err)
	}
	c.goroutines.remember(ctx, l)
	return &Held{l}, nil
}

func writeTicket(s *spec, token string) (string, error) {
	t := ticket{Token: token}
	t.Target.Kind, t.Target.Fields.Owner = "lock", s.owner
	if s.kind == manyLocks {
		t.Target.Kind = "many"
	}
	if run, ok := s.fields["once"].(once); ok {
		t.Target.Fields.Once = &run
	}
	t.Target.Fields.Schedule, _ = s.fields["schedule"].(string)
	for _, name := range s.names {
		claim := ticketClaim{Name: name, Permits: s.shares[name].permits, Limit: s.shares[name].limit}
		if s.shares[name].shared {
			claim.Mode = "shared"
		}
		t.Target.Claims = append(t.Target.Claims, claim)
	}
	text, err := json.Marshal(t)
	return ticketPrefix + base64.RawURLEncoding.EncodeToString(text), err
}

func readTicket(text string) (s *spec, token string, err error) {
	encoded, hasPrefix := strings.CutPrefix(strings.Trim(text, "\ufeff \t\r\n"), ticketPrefix)
	decoded, err := base64.RawURLEncoding.DecodeString(encoded)
	var t ticket
	if !hasPrefix || err != nil || json.Unmarshal(decoded, &t) != nil || t.Token == "" || len(t.Target.Claims) == 0 {
		return nil, "", invalid("the ticket must be the complete string returned by Held.Export")
	}
	s = &spec{kind: oneLock, owner: t.Target.Fields.Owner, shares: map[string]share{}, fields: map[string]any{}}
	if t.Target.Kind == "many" {
		s.kind = manyLocks
	}
	if run := t.Target.Fields.Once; run != nil {
		s.fields["once"] = *run
	}
	if schedule := t.Target.Fields.Schedule; schedule != "" {
		s.fields["schedule"] = schedule
	}
	for _, claim := range t.Target.Claims {
		if err := checkName(claim.Name); err != nil {
			return nil, "", err
		}
		s.names = append(s.names, claim.Name)
		s.shares[claim.Name] = share{claim.Mode == "shared", claim.Permits, claim.Limit}
	}
	return s, t.Token, nil
}
