package holdfast

import (
	"bytes"
	"cmp"
	"encoding/json"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

const (
	day           = 24 * time.Hour
	ttlDefault    = 30 * time.Second
	ttlMin        = 100 * time.Millisecond
	nameBytesMax  = 512
	ownerBytesMax = 256
	limitMax      = 1_000_000
	manyMax       = 64
)

// An Option configures how a lock is acquired. An out-of-range value makes the call fail with [ErrInvalid].
type Option func(*spec) error

// TTL sets how long the lock outlives a crashed holder, from 100 ms to 24 h. It does not limit the work, because the
// client renews the lease. The default is 30 s.
func TTL(d time.Duration) Option { return durationOption("TTL", "ttl_ms", d, ttlMin, day) }

// Wait limits the wait for a busy lock. With 0 or less, the call tries once, even in [Client.OnSchedule] and
// [Client.Once].
func Wait(d time.Duration) Option {
	return func(s *spec) error {
		s.wait, s.isWaitDefault = min(max(d, 0), forever), false
		return nil
	}
}

// Owner sets the holder's public label. Deadlock detection identifies holders by owner, so give each worker its own.
// The default is HOLDFAST_OWNER or "HOST:PID", followed by a number.
func Owner(label string) Option {
	return func(s *spec) error {
		s.owner = label
		return checkText("Owner", label, ownerBytesMax)
	}
}

// Metadata attaches a public JSON object of at most 1024 bytes to the hold.
func Metadata(object any) Option {
	return func(s *spec) (err error) {
		s.fields["metadata"], err = frozenJSON("Metadata", object)
		return err
	}
}

// Shared takes the lock together with other readers.
func Shared() Option {
	return func(s *spec) error {
		s.share.shared = true
		return nil
	}
}

// Permits acquires n of the lock's permits. All clients must specify the same limit, or pass [AnyLimit]. See also
// [Held.Slots].
func Permits(n, limit int) Option {
	return func(s *spec) error {
		if n < 1 || n > limit || limit > limitMax {
			return invalid("Permits needs 1 <= n <= limit <= %d, not %d of %d", limitMax, n, limit)
		}
		s.share.permits, s.share.limit = n, limit
		return nil
	}
}

// AnyLimit accepts the current limit of a lock that is in use, if it differs from the one in [Permits] and is large
// enough for the permits. Use it while you roll out a new limit. In [Client.LockMany], it applies to all the locks.
// A call that waits for its own permits does not fail with [ErrDeadlock], because only the cluster knows the limit.
func AnyLimit() Option {
	return func(s *spec) error {
		s.anyLimit = true
		return nil
	}
}

// For applies [Shared] or [Permits] to one lock of [Client.LockMany].
func For(name string, option Option) Option {
	return func(s *spec) error {
		one := spec{fields: map[string]any{}}
		if err := option(&one); err != nil {
			return err
		}
		if _, ok := s.shares[name]; !ok || one.share == (share{}) {
			return invalid("For(%q, …) needs one of the call's locks, and Shared or Permits", name)
		}
		s.shares[name] = one.share
		return nil
	}
}

// Delay blocks the lock for this long after the hold is lost, at most 5 min. It helps if the store cannot check a fence.
func Delay(d time.Duration) Option { return durationOption("Delay", "delay_ms", d, 0, 5*time.Minute) }

// MinHold keeps the lock taken for this long after the grant even if it is released earlier, at most 24 h.
func MinHold(d time.Duration) Option { return durationOption("MinHold", "min_hold_ms", d, 0, day) }

// MaxHold ends the hold this long after the grant despite its renewals, from 100 ms to 366 days.
func MaxHold(d time.Duration) Option {
	return durationOption("MaxHold", "max_hold_ms", d, ttlMin, 366*day)
}

// Schedule makes the hold one run of a job with this cron schedule and time zone, such as "0 4 * * * Europe/Berlin".
// After [Held.Complete], others get [ErrAlreadyDone] until the schedule's next period. Only the cluster parses the
// schedule, and its rejection matches [ErrInvalid]. An election cannot have a schedule.
func Schedule(schedule string) Option {
	return func(s *spec) error {
		if schedule == "" {
			return invalid(`the schedule is empty; pass a cron expression and a time zone, such as "0 4 * * * Europe/Berlin"`)
		}
		s.fields["schedule"] = schedule
		return nil
	}
}

// Every makes the hold one run of a job with this interval, from 1 ms to 366 days. After [Held.Complete], others
// get [ErrAlreadyDone] until the interval is over, less a tolerance for the jitter of schedulers.
func Every(interval time.Duration) Option {
	return func(s *spec) error {
		s.interval = interval
		return checkRange("the interval", interval, time.Millisecond, 366*day)
	}
}

// Strict disables the jitter tolerance of [Client.Once] or [Every], so that runs start at least a full interval apart.
// Use it when callers do not share a schedule, such as tickers that started at different times.
func Strict() Option {
	return func(s *spec) error {
		s.strict = true
		return nil
	}
}

// InSession makes the lock use the session's lease instead of its own TTL.
func InSession(session *Session) Option {
	return func(s *spec) error {
		if session == nil {
			return invalid("InSession needs a session, not nil")
		}
		s.session = session.lease
		s.fields["session"], s.fields["session_token"] = session.ID(), session.lease.token
		return nil
	}
}

func durationOption(option, field string, d, least, most time.Duration) Option {
	return func(s *spec) error {
		s.fields[field] = inMillis(d)
		return checkRange(option, d, least, most)
	}
}

func checkRange(what string, d, least, most time.Duration) error {
	if d < least || d > most {
		return invalid("%s must be from %v to %v, not %v", what, least, most, d)
	}
	return nil
}

func checkName(name string) error { return checkText("a lock name", name, nameBytesMax) }

func checkText(what, text string, bytesMax int) error {
	if text == "" || len(text) > bytesMax {
		return invalid("%s must be 1 to %d bytes, not %d", what, bytesMax, len(text))
	}
	if !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
		return invalid("%s must be UTF-8 without control characters, not %q", what, text)
	}
	return nil
}

// frozenJSON encodes a value once, because retries must send the same even if the caller changes it meanwhile.
func frozenJSON(what string, value any) (json.RawMessage, error) {
	var text bytes.Buffer
	if err := writeJSON(&text, value); err != nil {
		return nil, invalid("%s must be JSON: %w", what, err)
	}
	return text.Bytes(), nil
}

func (s *spec) apply(options []Option) error {
	for _, option := range options {
		if err := option(s); err != nil {
			return err
		}
	}
	for name, own := range s.shares {
		s.shares[name] = cmp.Or(own, s.share)
	}
	return nil
}
