package domicile

// #include <domicile.h>
import "C"

import (
	"context"
	"encoding/json"
	"runtime"
	"time"
)

// directWaitMillis bounds how long a client's only open call blocks a thread and ignores its context.
const directWaitMillis = 1

// A startFunc starts a call while the client is locked. It returns nil if the arena has an error, or without memory.
type startFunc func(a *arena, o *C.dom_options) *C.dom_call

// A reply is a call that has ended.
type reply struct {
	call   *C.dom_call
	result C.dom_result
}

// do runs one call. If it succeeds, decode copies what is needed out of the reply, which is then freed.
func do[T any](ctx context.Context, c *Client, o *options, start startFunc, decode func(*reply) T) (T, error) {
	var zero T
	r, err := c.run(ctx, o, start)
	if err != nil {
		return zero, err
	}
	defer C.dom_call_free(r.call)
	if r.result.status != C.DOM_OK {
		return zero, r.failure(ctx)
	}
	return decode(r), nil
}

// run starts a call and waits for its end. The caller frees it.
func (c *Client) run(ctx context.Context, o *options, start startFunc) (*reply, error) {
	defer runtime.KeepAlive(c)
	if err := ctx.Err(); err != nil {
		return nil, &Error{Status: ErrCancelled, cause: err}
	}
	r := new(reply)
	var alone bool
	err := c.locked(o, func(a *arena, o *C.dom_options) bool {
		if r.call = start(a, o); r.call != nil {
			alone = c.queue.enter()
		}
		return r.call != nil
	})
	if err != nil {
		return nil, err
	}
	defer c.queue.leave()
	if !alone || !c.waitDirectly(r.call) {
		c.waitInQueue(ctx, r.call)
	}
	C.dom_call_result(r.call, &r.result)
	return r, nil
}

// waitDirectly blocks this thread briefly, and reports whether the call has ended. It saves the scheduler's wake-ups.
func (c *Client) waitDirectly(call *C.dom_call) bool {
	return c.mayBlock && bool(C.dom_call_wait_for(call, directWaitMillis))
}

func (c *Client) waitInQueue(ctx context.Context, call *C.dom_call) {
	done := c.queue.add(call)
	select {
	case <-done:
	case <-ctx.Done():
		// Only the library knows whether a write has left, and it answers without waiting for the network.
		c.mu.Lock()
		C.dom_call_cancel(call)
		c.mu.Unlock()
		<-done
	}
}

// locked runs use while the client's handle is valid. use returns false if the library ran out of memory.
func (c *Client) locked(o *options, use func(*arena, *C.dom_options) bool) error {
	defer runtime.KeepAlive(o)
	var a arena
	defer a.free()
	converted := o.toC(&a)
	if a.err != nil {
		return a.err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.open {
		return closedError("client")
	}
	if !use(&a, converted) && a.err == nil {
		return &Error{Status: ErrNoMemory}
	}
	return a.err
}

func (r *reply) failure(ctx context.Context) error {
	e := &Error{
		Status:       Status(r.result.status),
		Message:      C.GoString(r.result.message),
		MaybeApplied: r.has(C.DOM_RESULT_MAYBE_APPLIED),
		Receipt:      r.receipt(),
		ServedBy:     C.GoString(r.result.served_by),
	}
	switch e.Status {
	case ErrConflict:
		e.Key, e.Version = r.key(0), uint64(r.result.version)
	case ErrOutOfBounds:
		e.Key, e.Counter = r.key(0), r.counter()
	case ErrInvalid:
		e.Key = r.key(0)
	case ErrCancelled, ErrUnknownOutcome:
		e.cause = ctx.Err()
	}
	return e
}

func (r *reply) has(flag C.uint32_t) bool { return r.result.flags&flag != 0 }

func (r *reply) nothing() struct{} { return struct{}{} }

func (r *reply) value() []byte { return goBytes(C.dom_call_value(r.call, 0)) }

func (r *reply) counter() int64 { return int64(C.dom_call_counter(r.call)) }

func (r *reply) key(row C.size_t) string { return goString(C.dom_call_key(r.call, row)) }

// text returns a row's value as a string.
func (r *reply) text(row C.size_t) string { return goString(C.dom_call_value(r.call, row)) }

// eachRow turns a decoder of one row into one of a whole reply.
func eachRow[T any](decode func(*reply, C.size_t) T) func(*reply) []T {
	return func(r *reply) []T {
		items := make([]T, r.result.rows)
		for i := range items {
			items[i] = decode(r, C.size_t(i))
		}
		return items
	}
}

func (r *reply) receipt() json.RawMessage {
	if r.result.receipt.size == 0 {
		return nil
	}
	return goBytes(r.result.receipt)
}

func (r *reply) writeResult() WriteResult {
	return WriteResult{
		Version:  uint64(r.result.version),
		Degraded: r.has(C.DOM_RESULT_DEGRADED),
		ServedBy: C.GoString(r.result.served_by),
	}
}

func (r *reply) entry() Entry { return r.entries()[0] }

func (r *reply) entries() []Entry {
	rows := make([]C.dom_row, r.result.rows)
	C.dom_call_read_rows(r.call, 0, firstOf(rows), r.result.rows)
	servedBy := C.GoString(r.result.served_by)
	entries := make([]Entry, len(rows))
	for i := range rows {
		entries[i] = entryOf(&rows[i])
		entries[i].ServedBy = servedBy
		entries[i].Staleness = time.Duration(r.result.staleness_ms) * time.Millisecond
	}
	return entries
}

func entryOf(row *C.dom_row) Entry {
	entry := Entry{
		Key:     goString(row.key),
		Exists:  row.version != 0 && row.flags&C.DOM_ROW_GONE == 0,
		Large:   row.flags&C.DOM_ROW_LARGE != 0,
		Size:    int64(row.size),
		Version: uint64(row.version),
	}
	if entry.Exists && !entry.Large {
		entry.Value = goBytes(row.value)
	}
	if row.version != 0 {
		entry.WrittenAt = time.UnixMicro(int64(row.written_us))
	}
	if row.expires_ms != 0 {
		entry.ExpiresAt = time.UnixMilli(int64(row.expires_ms))
	}
	return entry
}
