package domicile

// #include <domicile.h>
import "C"

import (
	"context"
	"runtime"
	"sync"
)

// An Event is a change to a key, or a gap. If the key was deleted or has expired, Exists is false.
type Event struct {
	// Gap means that changes may have been missed, and Entry is empty. Read the keys again, then ignore events with
	// older versions. A watch without a token starts with a gap.
	Gap bool
	Entry
}

// A Watcher iterates over the changes to the keys with a prefix. Token and Close may be called while Next waits.
type Watcher struct {
	client  *Client
	options *options

	mu         sync.Mutex         // Released while a call is open.
	handle     *C.dom_watch       // nil once it is closed.
	interrupt  context.CancelFunc // Set while a call is open.
	batch      []Event            // Received, and not yet returned.
	batchToken []byte             // The position behind batch.
	token      []byte             // The position before batch.
}

// Watch resumes from a token of Watcher.Token, or starts anew if the token is nil. Options other than Timeout, Home
// and RequirePolicy give ErrInvalid.
func (c *Client) Watch(prefix string, token []byte, opts ...Option) (*Watcher, error) {
	o := collect(opts)
	if *o != (options{timeout: o.timeout, policy: o.policy, home: o.home, err: o.err}) {
		return nil, invalid("a watch takes only the options Timeout, Home and RequirePolicy")
	}
	if len(token) > 0 { // A session explains a bad token, which dom_watch_new does not.
		if err := new(Session).Merge(token); err != nil {
			return nil, err
		}
	}
	w := &Watcher{client: c, options: o, token: clone(token)}
	err := c.locked(w.options, func(a *arena, o *C.dom_options) bool {
		w.handle = C.dom_watch_new_in(c.handle, a.key(prefix), o.home, a.bytes(token))
		return w.handle != nil
	})
	if err != nil {
		return nil, err
	}
	o.home = nil // The handle has it now.
	runtime.SetFinalizer(w, (*Watcher).Close)
	return w, nil
}

// Next waits for an event until ctx ends. After an error it may be called again, and misses nothing.
func (w *Watcher) Next(ctx context.Context) (Event, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.batch) == 0 {
		if err := w.fetch(ctx); err != nil {
			return Event{}, err
		}
		w.advanceToken()
	}
	event := w.batch[0]
	w.batch = w.batch[1:]
	w.advanceToken()
	return event, nil
}

// Token returns a position from which Watch can resume, in any process. Events arrive in batches, and the token
// advances with the last of each. A resumed watch may thus repeat events, but skips none that Next has not returned.
func (w *Watcher) Token() []byte {
	w.mu.Lock()
	defer w.mu.Unlock()
	return clone(w.token)
}

// Close releases the watch, and ends a waiting Next with ErrClosed. It may be repeated, and always returns nil.
func (w *Watcher) Close() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.interrupt != nil {
		w.interrupt() // fetch frees the handle.
	} else {
		C.dom_watch_free(w.handle)
	}
	w.handle, w.batch = nil, nil
	return nil
}

func (w *Watcher) advanceToken() {
	if len(w.batch) == 0 {
		w.token = w.batchToken
	}
}

// fetch waits for the next batch, which is empty if nothing changed within the timeout.
func (w *Watcher) fetch(ctx context.Context) error {
	handle := w.handle
	if handle == nil {
		return closedError("watch")
	}
	if w.interrupt != nil {
		return invalid("another goroutine is already waiting in Next")
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	w.interrupt = cancel
	w.mu.Unlock()
	batch, err := do(ctx, w.client, w.options, func(_ *arena, o *C.dom_options) *C.dom_call {
		return C.dom_watch_next(handle, o)
	}, (*reply).events)
	w.mu.Lock()
	w.interrupt = nil

	if w.handle == nil {
		C.dom_watch_free(handle)
		return closedError("watch")
	}
	if err == nil {
		w.batch, w.batchToken = batch, goBytes(C.dom_watch_token(handle))
	}
	return err
}

func (r *reply) events() []Event {
	var events []Event
	if r.has(C.DOM_RESULT_GAP) {
		events = append(events, Event{Gap: true})
	}
	for _, entry := range r.entries() {
		events = append(events, Event{Entry: entry})
	}
	return events
}
