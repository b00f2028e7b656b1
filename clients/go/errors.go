package holdfast

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// Test for these errors with [errors.Is]. Most have a type with details for [errors.As].
var (
	ErrBusy         = errors.New("holdfast: the lock is busy")              // [BusyError]
	ErrWaitTimeout  = errors.New("holdfast: the wait timed out")            // [BusyError] after a wait
	ErrLost         = errors.New("holdfast: the lock is lost")              // [LostError]
	ErrDeadlock     = errors.New("holdfast: the wait would never end")      // [DeadlockError]
	ErrAlreadyDone  = errors.New("holdfast: the run is already done")       // [AlreadyDoneError]
	ErrUnreachable  = errors.New("holdfast: the cluster is unreachable")    // [UnreachableError]
	ErrAccessDenied = errors.New("holdfast: access is denied")              // [RefusedError] or [CertificateError]
	ErrWrongCluster = errors.New("holdfast: another cluster owns the name") // [RefusedError]
	ErrInvalid      = errors.New("holdfast: invalid argument")              // a bad name, option or setting
	ErrReleased     = errors.New("holdfast: the holder released the lock")  // the regular end of a hold or session
	ErrClosed       = errors.New("holdfast: the client is closed")          // a call during or after [Client.Close]
)

// BusyError means that another client has the lock.
type BusyError struct {
	Name        string
	Holder      Holder        // One of the holders. Its Fence is 0 if there is none, as during a delay.
	QueueLength int           // The number of other waiters.
	Delay       time.Duration // The remaining lock delay, after the previous holder lost the lock.
	TimedOut    bool          // Whether the call has waited.

	leaseLeft time.Duration // Of the holder.
}

func (e *BusyError) Error() string {
	state := "busy"
	if e.Delay > 0 {
		state = fmt.Sprintf("in a lock delay for another %v because its previous holder lost it", e.Delay)
	} else if e.Holder.Fence != 0 {
		state = fmt.Sprintf("held by %q (fence %d)", e.Holder.Owner, e.Holder.Fence)
	}
	if e.TimedOut {
		return fmt.Sprintf("holdfast: the wait timed out: lock %q is %s", e.Name, state)
	}
	return fmt.Sprintf("holdfast: lock %q is %s", e.Name, state)
}

// Is matches [ErrBusy], and after a wait [ErrWaitTimeout].
func (e *BusyError) Is(target error) bool {
	return target == ErrBusy || target == ErrWaitTimeout && e.TimedOut
}

// LossReason says why a hold or a session was lost.
type LossReason string

// The reasons why a hold or session can be lost.
const (
	LostDeadline  LossReason = "deadline"
	LostExpired   LossReason = "expired"
	LostReleased  LossReason = "released"
	LostForced    LossReason = "forced"
	LostNotHolder LossReason = "not_holder"
	LostMaxHold   LossReason = "max_hold"
	LostSession   LossReason = "session"
	LostClosed    LossReason = "closed"
)

var lossTexts = map[LossReason]string{
	LostDeadline:  "no renewal was confirmed before the deadline",
	LostExpired:   "its lease has expired",
	LostReleased:  "another client released it",
	LostForced:    "an operator revoked it",
	LostNotHolder: "the cluster has no record of this hold",
	LostMaxHold:   "it reached its maximum hold time",
	LostSession:   "its session has ended",
	LostClosed:    "its client was closed",
}

var lossByCode = map[string]LossReason{
	"lease_expired":     LostExpired,
	"lease_released":    LostReleased,
	"lease_forced":      LostForced,
	"not_holder":        LostNotHolder,
	"session_expired":   LostSession,
	"session_not_found": LostSession,
	"session_not_yours": LostSession,
}

// LostError means that a hold or a session ended without its holder's release. A loss is final: stop the work.
type LostError struct {
	Name   string // The first lock of the hold. Empty for a session.
	Reason LossReason
	Err    error // Why the renewals failed, if that is known.
}

func (e *LostError) Error() string {
	text := fmt.Sprintf("holdfast: lock %q is lost: %s", e.Name, lossTexts[e.Reason])
	if e.Name == "" {
		text = "holdfast: the session is lost: " + lossTexts[e.Reason]
	}
	if e.Err != nil {
		text += " (" + withoutPrefix(e.Err) + ")"
	}
	return text
}

// Is matches [ErrLost].
func (e *LostError) Is(target error) bool { return target == ErrLost }

func (e *LostError) Unwrap() error { return e.Err }

// DeadlockError means that a wait would never end.
type DeadlockError struct {
	Cycle  []string // The locks in the cycle, the requested one first. A self-deadlock has only one.
	advice string
}

func (e *DeadlockError) Error() string {
	return fmt.Sprintf("holdfast: deadlock on %q: %s", e.Cycle, e.advice)
}

// Is matches [ErrDeadlock].
func (e *DeadlockError) Is(target error) bool { return target == ErrDeadlock }

// AlreadyDoneError means that a run with [Schedule] or [Every] was completed in this period.
type AlreadyDoneError struct {
	Name   string
	Owner  string // Who completed the run.
	Fence  int64
	NextIn time.Duration // 0 if the caller waited for a run that outlasted its period.
}

func (e *AlreadyDoneError) Error() string {
	due := "already due"
	if e.NextIn > 0 {
		due = fmt.Sprintf("due in %v", e.NextIn)
	}
	return fmt.Sprintf("holdfast: %q was already done by %q; the next run is %s", e.Name, e.Owner, due)
}

// Is matches [ErrAlreadyDone].
func (e *AlreadyDoneError) Is(target error) bool { return target == ErrAlreadyDone }

// RefusedError means that the cluster rejected a request, and no more specific error type applies.
type RefusedError struct {
	Code    string // The error code of the HTTP API, such as "limit_conflict".
	Detail  string // A human-readable explanation.
	problem problem
}

func (e *RefusedError) Error() string { return fmt.Sprintf("holdfast: %s: %s", e.Code, e.Detail) }

// Is matches [ErrAccessDenied], [ErrWrongCluster] or [ErrInvalid], according to the code.
func (e *RefusedError) Is(target error) bool {
	return target == ErrAccessDenied && (e.Code == "unauthenticated" || e.Code == "forbidden") ||
		target == ErrWrongCluster && e.Code == "wrong_cluster" ||
		target == ErrInvalid && e.Code == "invalid_argument"
}

// UnreachableError means that no endpoint returned a usable response in time.
type UnreachableError struct {
	MayHaveHappened bool    // Whether the call may have taken effect.
	Failures        []error // One failure for each endpoint that was tried.
}

func (e *UnreachableError) Error() string {
	text := "holdfast: no endpoint returned a usable response"
	if e.MayHaveHappened {
		text += ", and the request may have been applied"
	}
	for _, failure := range e.Failures {
		text += "; " + strings.ReplaceAll(failure.Error(), "holdfast: ", "")
	}
	return text
}

// Is matches [ErrUnreachable].
func (e *UnreachableError) Is(target error) bool { return target == ErrUnreachable }

func (e *UnreachableError) Unwrap() []error { return e.Failures }

// CertificateError means that the client and a node could not connect because one rejected the other's certificate,
// or because the node does not use TLS. It appears among the failures of an [UnreachableError].
type CertificateError struct {
	Detail string // Names the certificate and the cause.
}

func (e *CertificateError) Error() string { return "holdfast: " + e.Detail }

// Is matches [ErrAccessDenied].
func (e *CertificateError) Is(target error) bool { return target == ErrAccessDenied }

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrInvalid, fmt.Errorf(format, args...))
}

func withoutPrefix(err error) string { return strings.TrimPrefix(err.Error(), "holdfast: ") }

// contextError matches both the error of an ended context and its cause.
func contextError(ctx context.Context) error {
	err, cause := ctx.Err(), context.Cause(ctx)
	if errors.Is(cause, err) || errors.Is(cause, ErrClosed) {
		return cause
	}
	return fmt.Errorf("%w: %w", err, cause)
}

// refusalCode returns the code of the cluster's refusal, or "" after any other result.
func refusalCode(err error) string {
	var refusal *RefusedError
	if errors.Is(err, ErrUnreachable) || errors.Is(err, ErrLost) || !errors.As(err, &refusal) {
		return ""
	}
	return refusal.Code
}
