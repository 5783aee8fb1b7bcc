package epoxy

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// The error of every call matches exactly one of these two with [errors.Is], except for the
// [ErrLost] of [Lock.Unlock], and the caller's own error in [Client.Update].
var (
	// ErrNothingHappened means that this call changed nothing, and never will.
	ErrNothingHappened = errors.New("epoxy: nothing happened")
	// ErrOutcomeUnknown means that the write may have been applied, or may still be.
	ErrOutcomeUnknown = errors.New("epoxy: outcome unknown")
)

// These errors say why a call failed, or why a lease or a lock has ended.
var (
	ErrClosed        = errors.New("epoxy: the client is closed")
	ErrHeld          = errors.New("epoxy: the lock is held")
	ErrLeaseNotFound = errors.New("epoxy: the lease has expired or was revoked")
	ErrLost          = errors.New("epoxy: the lease or lock is lost")
	ErrReleased      = errors.New("epoxy: the holder has released the lease or lock")
)

// Error is the error of a call, for [errors.As]. It wraps the error of the context that ended the
// call. A call that has used up [Config.Timeout] wraps [context.DeadlineExceeded] too.
type Error struct {
	// Code is one of spec/ERRORS.md, or else unreachable, connectionLost, timeout, aborted, closed,
	// held, limitMismatch, notACounter, tokenUnavailable, foreignAnswer, or http and a proxy's status
	// (http502).
	Code     string
	Reason   string // refines some codes, as leaseLimit does for overloaded
	Message  string
	Status   int    // the HTTP status, or 0 without a response
	Endpoint string // empty if the error concerns no single endpoint

	unknown    bool // the request may have been applied
	retry      bool
	demote     bool
	retryAfter time.Duration
	causes     []error
}

func (e *Error) Error() string {
	outcome, where := ErrNothingHappened, ""
	if e.unknown {
		outcome = ErrOutcomeUnknown
	}
	if e.Endpoint != "" {
		where = " at " + e.Endpoint
	}
	return fmt.Sprintf("%v: %s (%s%s)", outcome, e.Message, e.Code, where)
}

// Is matches the error's outcome, and the sentinel errors that stand for a code.
func (e *Error) Is(target error) bool {
	return target == ErrOutcomeUnknown && e.unknown || target == ErrNothingHappened && !e.unknown ||
		target == ErrHeld && e.Code == "held" ||
		target == ErrLeaseNotFound && e.Code == "leaseNotFound"
}

// Unwrap returns the errors of the context, the network and [Config.TokenFunc].
func (e *Error) Unwrap() []error { return e.causes }

func invalid(format string, args ...any) *Error {
	return &Error{Code: "badRequest", Message: fmt.Sprintf(format, args...)}
}

// interrupted returns the error of a call whose context has ended. It keeps the last failure, if
// there is one, because that explains why the call took so long.
func interrupted(ctx context.Context, last *Error) *Error {
	cause := context.Cause(ctx)
	e := Error{Code: "aborted", Message: cause.Error()}
	if last != nil {
		e = *last
		e.Message = fmt.Sprintf("%v: %s", cause, last.Message)
	} else if ctx.Err() == context.DeadlineExceeded {
		e.Code = "timeout"
	}
	e.retry = ctx.Err() == context.DeadlineExceeded
	if cause == ErrClosed {
		e.Code, e.causes = "closed", []error{cause}
	} else {
		e.causes = append([]error{ctx.Err(), cause}, e.causes...)
	}
	return &e
}

// asError returns nil for nil. All other errors inside this package are of type *Error.
func asError(err error) *Error {
	e, _ := err.(*Error)
	return e
}

// withOutcome returns a copy of an error, with the outcome of the whole call.
func withOutcome(err error, unknown bool) error {
	e := *asError(err)
	e.unknown = unknown
	return &e
}
