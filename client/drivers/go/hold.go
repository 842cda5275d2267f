package domicile

// #include <domicile.h>
import "C"

import (
	"context"
	"encoding/json"
	"time"
)

// A Hold defers the erasure of a subject, which then fails with ErrHeld.
type Hold struct {
	Reason   string    // One line of at most 512 bytes.
	Preserve bool      // The subject's keys also cannot be overwritten, deleted or expired.
	Until    time.Time // When it ends. If zero, it lasts until it is released.
}

// HoldSubject places a legal hold, and returns its ID. It is safe to repeat.
func (c *Client) HoldSubject(ctx context.Context, subject string, hold Hold, opts ...Option) (uint64, error) {
	return do(ctx, c, collect(opts), func(a *arena, o *C.dom_options) *C.dom_call {
		var flags C.uint
		var until C.int64_t
		if hold.Preserve {
			flags = C.DOM_HOLD_PRESERVE
		}
		if !hold.Until.IsZero() {
			if until = C.int64_t(hold.Until.UnixMilli()); until <= 0 {
				a.err = invalid("the hold's end is in the past")
			}
		}
		reason := a.text("the reason", hold.Reason)
		if a.err != nil {
			return nil
		}
		return C.dom_subject_hold(c.handle, a.key(subject), reason, flags, until, o)
	}, func(r *reply) uint64 { return uint64(r.result.version) })
}

// ReleaseSubject releases a legal hold. It fails with ErrNotFound if the subject has none with this ID.
func (c *Client) ReleaseSubject(ctx context.Context, subject string, id uint64, opts ...Option) error {
	_, err := do(ctx, c, collect(opts), func(a *arena, o *C.dom_options) *C.dom_call {
		return C.dom_subject_release(c.handle, a.key(subject), C.uint64_t(id), o)
	}, (*reply).writeResult)
	return err
}

// SubjectHolds returns the subject's legal holds and deferred erasures.
func (c *Client) SubjectHolds(ctx context.Context, subject string, opts ...Option) (json.RawMessage, error) {
	return do(ctx, c, collect(opts), func(a *arena, o *C.dom_options) *C.dom_call {
		return C.dom_subject_holds(c.handle, a.key(subject), o)
	}, (*reply).value)
}
