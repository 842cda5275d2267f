package domicile

// #include <domicile.h>
import "C"

import "context"

type export struct {
	cursor string
	entry  Entry // While it is Large, the next rows continue its value.
}

// ExportSubject iterates over all of a subject's keys as of one instant. Each value is whole in memory, however large.
// After ErrConflict, start again.
func (c *Client) ExportSubject(ctx context.Context, subject string, opts ...Option) *Scanner {
	e, o := new(export), collect(opts)
	return &Scanner{more: true, fetch: func() ([]Entry, bool, error) {
		page, err := do(ctx, c, o, func(a *arena, o *C.dom_options) *C.dom_call {
			return C.dom_subject_export(c.handle, a.key(subject), a.key(e.cursor), o)
		}, e.add)
		return page, e.cursor != "", err
	}}
}

// add returns the entries that a page completes.
func (e *export) add(r *reply) (whole []Entry) {
	e.cursor = r.cursor()
	for _, row := range r.entries() {
		if e.entry.Large {
			e.entry.Value = append(e.entry.Value, row.Value...)
			e.entry.Large = int64(len(e.entry.Value)) < e.entry.Size
		} else {
			e.entry = row
		}
		if !e.entry.Large {
			whole = append(whole, e.entry)
		}
	}
	return whole
}
