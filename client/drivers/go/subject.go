package domicile

// #include <domicile.h>
import "C"

import (
	"context"
	"encoding/json"
	"errors"
)

// A SubjectState says whether a subject has a home, and a job in progress.
type SubjectState int

// The states of a subject.
const (
	SubjectNone    SubjectState = C.DOM_SUBJECT_NONE
	SubjectSettled SubjectState = C.DOM_SUBJECT_SETTLED
	SubjectMoving  SubjectState = C.DOM_SUBJECT_MOVING
	SubjectErasing SubjectState = C.DOM_SUBJECT_ERASING
	SubjectUnknown SubjectState = C.DOM_SUBJECT_UNKNOWN // Its home did not say whether a job is in progress.
)

func (s SubjectState) String() string {
	return C.GoString(C.dom_subject_state_name(C.enum_dom_subject_state(s)))
}

// A Subject describes a group of keys, such as those under "cust/42", that one policy stores.
type Subject struct {
	State       SubjectState
	Home        string // The policy, or "" if there is none.
	Destination string // The policy that it is moving to, or "".
}

// A SubjectHome is a subject's name and the policy that is its home.
type SubjectHome struct{ Subject, Policy string }

// SetSubject gives a subject its first home. It fails with ErrConflict if the subject has a different one.
func (c *Client) SetSubject(ctx context.Context, subject, policy string, opts ...Option) (Subject, error) {
	return do(ctx, c, collect(opts), func(a *arena, o *C.dom_options) *C.dom_call {
		home := a.text("the policy", policy)
		if a.err != nil {
			return nil
		}
		return C.dom_subject_set(c.handle, a.key(subject), home, o)
	}, (*reply).subject)
}

// SetSubjects is SetSubject for up to 10,000 rows. Unless the whole call fails, it returns nil or an error for each.
func (c *Client) SetSubjects(ctx context.Context, rows []SubjectHome, opts ...Option) ([]error, error) {
	if len(rows) == 0 {
		return nil, nil
	}
	return do(ctx, c, collect(opts), func(a *arena, o *C.dom_options) *C.dom_call {
		converted := make([]C.dom_subject_home, len(rows))
		for i, row := range rows {
			converted[i].subject, converted[i].policy = a.key(row.Subject), a.text("a policy", row.Policy)
		}
		if a.err != nil {
			return nil
		}
		return C.dom_subject_set_many(c.handle, &converted[0], C.size_t(len(rows)), o)
	}, (*reply).rowErrors)
}

// GetSubject describes a subject, or fails with ErrNotFound if it has no home.
func (c *Client) GetSubject(ctx context.Context, subject string, opts ...Option) (Subject, error) {
	return do(ctx, c, collect(opts), func(a *arena, o *C.dom_options) *C.dom_call {
		return C.dom_subject_get(c.handle, a.key(subject), o)
	}, (*reply).subject)
}

// ListSubjects iterates over the subjects with keys or aliases, by name. names.Prefix is that of a subject binding.
func (c *Client) ListSubjects(ctx context.Context, names Range, opts ...Option) *Iterator[SubjectHome] {
	return c.listSubjects(ctx, &names, opts)
}

// A SubjectPage is part of a list of subjects.
type SubjectPage struct {
	Subjects []SubjectHome
	Cursor   string // Continues the list on any client; "" at its end. It contains names.
}

// ListSubjectsPage is like ScanPage, for ListSubjects.
func (c *Client) ListSubjectsPage(ctx context.Context, names Range, opts ...Option) (SubjectPage, error) {
	subjects, cursor, err := onePage(&names, c.listSubjects(ctx, &names, opts))
	return SubjectPage{subjects, cursor}, err
}

func (c *Client) listSubjects(ctx context.Context, rest *Range, opts []Option) *Iterator[SubjectHome] {
	return list(ctx, c, rest, collect(opts), func(names *C.dom_range, o *C.dom_options) *C.dom_call {
		return C.dom_subject_list(c.handle, names, o)
	}, eachRow(func(r *reply, row C.size_t) SubjectHome { return SubjectHome{r.key(row), r.text(row)} }))
}

// MoveSubject queues a move, which the cluster then finishes. It fails with ErrConflict during another job.
func (c *Client) MoveSubject(ctx context.Context, subject, policy string, opts ...Option) (Subject, error) {
	return do(ctx, c, collect(opts), func(a *arena, o *C.dom_options) *C.dom_call {
		home := a.text("the policy", policy)
		if a.err != nil {
			return nil
		}
		return C.dom_subject_move(c.handle, a.key(subject), home, o)
	}, (*reply).subject)
}

// EraseSubject queues the erasure of a subject's keys and home, which the cluster then finishes. It is safe to repeat:
// for a subject without a home, the state is SubjectNone.
func (c *Client) EraseSubject(ctx context.Context, subject string, opts ...Option) (Subject, error) {
	queued, err := do(ctx, c, collect(opts), func(a *arena, o *C.dom_options) *C.dom_call {
		return C.dom_subject_erase(c.handle, a.key(subject), o)
	}, (*reply).subject)
	if errors.Is(err, ErrNotFound) {
		return Subject{State: SubjectNone}, nil
	}
	return queued, err
}

// WaitSubject waits until no move or erasure is in progress, and the former home has deleted its keys.
func (c *Client) WaitSubject(ctx context.Context, subject string, opts ...Option) (Subject, error) {
	return do(ctx, c, collect(opts), func(a *arena, o *C.dom_options) *C.dom_call {
		return C.dom_subject_wait(c.handle, a.key(subject), o)
	}, (*reply).subject)
}

// SubjectReceipt waits like WaitSubject, has the former homes remove the subject's bytes from disk, and ends like
// Erase. policy is where the subject was moved to, or "" after an erasure.
func (c *Client) SubjectReceipt(ctx context.Context, subject, policy string, opts ...Option) (json.RawMessage, error) {
	return do(ctx, c, collect(opts), func(a *arena, o *C.dom_options) *C.dom_call {
		home := a.optionalText("the policy", policy)
		if a.err != nil {
			return nil
		}
		return C.dom_subject_receipt(c.handle, a.key(subject), home, o)
	}, (*reply).receipt)
}

func (r *reply) subject() Subject {
	return Subject{
		State:       SubjectState(r.result.subject_state),
		Home:        C.GoString(r.result.home),
		Destination: C.GoString(r.result.destination),
	}
}

func (r *reply) rowErrors() []error {
	errs := make([]error, r.result.rows)
	for row := C.size_t(0); row < r.result.rows; row++ {
		if status := C.dom_call_row_status(r.call, row); status != C.DOM_OK {
			errs[row] = &Error{
				Status:       Status(status),
				Message:      C.GoString(C.dom_call_row_message(r.call, row)),
				MaybeApplied: bool(C.dom_status_maybe_applied(status)),
			}
		}
	}
	return errs
}
