package domicile

// #include <domicile.h>
import "C"

import "context"

// SetAlias gives a subject a unique second name. It fails with ErrConflict if another subject has it.
func (c *Client) SetAlias(ctx context.Context, alias, subject string, opts ...Option) error {
	_, err := do(ctx, c, collect(opts), func(a *arena, o *C.dom_options) *C.dom_call {
		return C.dom_alias_set(c.handle, a.key(alias), a.key(subject), o)
	}, (*reply).nothing)
	return err
}

// GetAlias returns the subject that has an alias, or ErrNotFound.
func (c *Client) GetAlias(ctx context.Context, alias string, opts ...Option) (SubjectHome, error) {
	return do(ctx, c, collect(opts), func(a *arena, o *C.dom_options) *C.dom_call {
		return C.dom_alias_get(c.handle, a.key(alias), o)
	}, func(r *reply) SubjectHome { return SubjectHome{r.text(0), C.GoString(r.result.home)} })
}

// DeleteAlias frees an alias, and reports whether it existed.
func (c *Client) DeleteAlias(ctx context.Context, alias string, opts ...Option) (bool, error) {
	return existed(do(ctx, c, collect(opts), func(a *arena, o *C.dom_options) *C.dom_call {
		return C.dom_alias_delete(c.handle, a.key(alias), o)
	}, (*reply).nothing))
}

// ListAliases returns a subject's aliases, sorted.
func (c *Client) ListAliases(ctx context.Context, subject string, opts ...Option) ([]string, error) {
	return do(ctx, c, collect(opts), func(a *arena, o *C.dom_options) *C.dom_call {
		return C.dom_alias_list(c.handle, a.key(subject), o)
	}, eachRow((*reply).key))
}
