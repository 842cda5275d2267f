package domicile

// #include <domicile.h>
import "C"

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// A Status is the kind of a failure. Test for one with errors.Is.
type Status int

// The statuses have the numbers and meanings of the C library's.
const (
	ErrNotFound          Status = C.DOM_NOT_FOUND          // The key is absent, or the subject has no home.
	ErrResidencyRefused  Status = C.DOM_RESIDENCY_REFUSED  // No policy allows this from the client's place.
	ErrPolicyMismatch    Status = C.DOM_POLICY_MISMATCH    // RequirePolicy names another policy than the key's.
	ErrQuorumUnavailable Status = C.DOM_QUORUM_UNAVAILABLE // The shard has no quorum; nothing was proposed.
	ErrUnknownOutcome    Status = C.DOM_UNKNOWN_OUTCOME    // A write may have been applied, or may yet be.
	ErrTimedOut          Status = C.DOM_TIMED_OUT          // The timeout passed; nothing was proposed.
	ErrBusy              Status = C.DOM_BUSY               // The client or cluster is overloaded, or a key stayed locked.
	ErrTooLarge          Status = C.DOM_TOO_LARGE          // A key, value or transaction exceeds its limit.
	ErrInvalid           Status = C.DOM_INVALID            // An argument is wrong.
	ErrCannotConnect     Status = C.DOM_CANNOT_CONNECT     // No endpoint answers, or a certificate is refused.
	ErrClosed            Status = C.DOM_CLOSED             // The client or stream is closed.
	ErrConflict          Status = C.DOM_CONFLICT           // A version or home is not the expected one.
	ErrNoMemory          Status = C.DOM_NO_MEMORY          // The library ran out of memory or descriptors.
	ErrCancelled         Status = C.DOM_CANCELLED          // The operation was stopped, and has no effect.
	ErrAccessDenied      Status = C.DOM_ACCESS_DENIED      // The client lacks the right that the message names.
	ErrReplaced          Status = C.DOM_REPLACED           // A newer consumer has taken over the feed.
	ErrOutOfBounds       Status = C.DOM_OUT_OF_BOUNDS      // A sum would pass a bound; nothing was changed.
	ErrHeld              Status = C.DOM_HELD               // A hold or retention keeps the key, or defers the erasure.
)

// Name returns the status in the form "residency_refused".
func (s Status) Name() string {
	return strings.ToLower(C.GoString(C.dom_status_name(C.enum_dom_status(s))))
}

func (s Status) Error() string {
	return "domicile: " + strings.ReplaceAll(s.Name(), "_", " ")
}

// An Error describes a failed operation. With errors.Is it matches its Status, and also the error of a context that
// interrupted the operation.
type Error struct {
	Status       Status
	Message      string
	MaybeApplied bool            // The operation may have changed data, or may yet do so.
	Key          string          // The key, prefix or alias at fault, if known: for ErrConflict or a refused Add.
	Version      uint64          // After ErrConflict, the key's current version; 0 if it is absent.
	Counter      int64           // After ErrOutOfBounds, the counter's current value.
	Receipt      json.RawMessage // The incomplete receipt of an erasure, or nil.
	ServedBy     string          // The node that answered, or "".

	// Unvalidated is the error of a transaction function whose reads could not be validated. It may stem from
	// inconsistent reads, so errors.Is does not match it.
	Unvalidated error

	cause error
}

func (e *Error) Error() string {
	text := e.Status.Error()
	if e.Message != "" {
		text += ": " + e.Message
	}
	if e.cause != nil {
		text += ": " + e.cause.Error()
	}
	if e.Unvalidated != nil {
		text += " (while validating the reads that led to: " + e.Unvalidated.Error() + ")"
	}
	return text
}

// Is reports whether target is the error's Status.
func (e *Error) Is(target error) bool { return target == e.Status }

// Unwrap returns the context's or the operating system's error that led to this one, or nil.
func (e *Error) Unwrap() error { return e.cause }

// MaybeApplied reports whether the operation that failed with err may have changed data, or may yet do so.
func MaybeApplied(err error) bool {
	var e *Error
	return errors.As(err, &e) && e.MaybeApplied
}

// Retryable reports whether the operation that failed with err had no effect, and may succeed if it is repeated.
func Retryable(err error) bool {
	var e *Error
	return errors.As(err, &e) && !e.MaybeApplied && bool(C.dom_status_retryable(C.enum_dom_status(e.Status)))
}

// existed converts the outcome of a deletion, for which ErrNotFound is no error.
func existed(_ struct{}, err error) (bool, error) {
	if errors.Is(err, ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

func invalid(format string, args ...any) error {
	return &Error{Status: ErrInvalid, Message: fmt.Sprintf(format, args...)}
}

func closedError(object string) error {
	return &Error{Status: ErrClosed, Message: "the " + object + " is closed"}
}
