package domicile

// #include <domicile.h>
import "C"

import (
	"context"
	"runtime"
	"sync"
	"time"
)

// A FeedEventKind says what a FeedEvent reports.
type FeedEventKind int

// With FeedLeft, FeedArrived and FeedErased, the event's Key is the name of a subject.
const (
	FeedPut     FeedEventKind = C.DOM_EVENT_PUT
	FeedDelete  FeedEventKind = C.DOM_EVENT_DELETE
	FeedExpire  FeedEventKind = C.DOM_EVENT_EXPIRE
	FeedLeft    FeedEventKind = C.DOM_EVENT_LEFT    // It has moved away: drop its keys.
	FeedArrived FeedEventKind = C.DOM_EVENT_ARRIVED // Its current keys follow as puts.
	FeedErased  FeedEventKind = C.DOM_EVENT_ERASED  // Drop its keys.
	FeedMark    FeedEventKind = C.DOM_EVENT_MARK    // Every change up to Version has been delivered.
)

func (k FeedEventKind) String() string { return C.GoString(C.dom_event_name(C.enum_dom_event(k))) }

// A FeedEvent is a change to a key or subject. Only a put has a Value.
type FeedEvent struct {
	Kind FeedEventKind
	Home string // The policy in which it happened.
	Entry
}

// A FeedBatch has events to apply in order.
type FeedBatch struct {
	Events   []FeedEvent
	CaughtUp bool // Every change from before the first Poll has been returned.
}

// A FeedConfig defines a feed.
type FeedConfig struct {
	Name, Prefix string
	Existing     bool   // The feed begins with a put for each existing key.
	MaxBytes     uint64 // Of unacknowledged events in each shard; 0 selects the default.
}

// A FeedInfo is a feed's definition and backlog.
type FeedInfo struct {
	FeedConfig
	Home             string // The policy that it is limited to, or "".
	Consumer         string // The only principal that may acknowledge, or "".
	State            string // "active", "lost", or "unknown" if a shard did not answer.
	LagBytes         uint64
	Lag              time.Duration // The age of the oldest unacknowledged event.
	RetentionPercent int           // Used in the shard that is closest to losing events.
}

// feedOptions refuses what the library would ignore.
func feedOptions(opts []Option, allowHome bool) *options {
	o := collect(opts)
	if *o != (options{timeout: o.timeout, home: o.home, err: o.err}) || (o.home != nil && !allowHome) {
		o.err = invalid("a feed takes only the option Timeout, and Home when it is created")
	}
	return o
}

// CreateFeed starts keeping the changes under a prefix, or with the option Home those in one policy. It is safe to
// repeat, and fails with ErrConflict if a different feed has the name.
func (c *Client) CreateFeed(ctx context.Context, feed FeedConfig, opts ...Option) error {
	var flags C.uint
	if feed.Existing {
		flags = C.DOM_FEED_EXISTING
	}
	_, err := do(ctx, c, feedOptions(opts, true), func(a *arena, o *C.dom_options) *C.dom_call {
		name := a.text("the name", feed.Name)
		if a.err != nil {
			return nil
		}
		return C.dom_feed_create(c.handle, name, a.key(feed.Prefix), flags, C.uint64_t(feed.MaxBytes), o)
	}, (*reply).nothing)
	return err
}

// DeleteFeed deletes a feed with its unacknowledged events, and reports whether it existed.
func (c *Client) DeleteFeed(ctx context.Context, name string, opts ...Option) (bool, error) {
	return existed(do(ctx, c, feedOptions(opts, false), func(a *arena, o *C.dom_options) *C.dom_call {
		text := a.text("the name", name)
		if a.err != nil {
			return nil
		}
		return C.dom_feed_delete(c.handle, text, o)
	}, (*reply).nothing))
}

// ListFeeds returns the feeds that this client may read.
func (c *Client) ListFeeds(ctx context.Context, opts ...Option) ([]FeedInfo, error) {
	return do(ctx, c, feedOptions(opts, false), func(_ *arena, o *C.dom_options) *C.dom_call {
		return C.dom_feed_list(c.handle, o)
	}, eachRow((*reply).feedInfo))
}

// A Feed reads a feed. It has one Poll or Ack at a time, so Ack cannot cover a batch that Poll has yet to return.
type Feed struct {
	client *Client

	mu        sync.Mutex         // Released while a call is open.
	handle    *C.dom_feed        // nil once it is closed.
	interrupt context.CancelFunc // Set while a call is open.
}

// Feed reads a feed from its first unacknowledged event. A feed has one consumer at a time.
func (c *Client) Feed(name string) (*Feed, error) {
	f := &Feed{client: c}
	err := c.locked(new(options), func(a *arena, _ *C.dom_options) bool {
		if text := a.text("the name", name); a.err == nil {
			f.handle = C.dom_feed_new(c.handle, text)
		}
		return f.handle != nil
	})
	if err != nil {
		return nil, err
	}
	runtime.SetFinalizer(f, (*Feed).Close)
	return f, nil
}

// Poll returns the next batch, which is empty after the timeout. If ctx ends as a batch arrives, it returns that batch.
// After an error it may be called again, and misses nothing. ErrConflict means that the feed has lost events.
func (f *Feed) Poll(ctx context.Context, opts ...Option) (FeedBatch, error) {
	return f.call(ctx, opts, func(feed *C.dom_feed, o *C.dom_options) *C.dom_call { return C.dom_feed_next(feed, o) })
}

// Ack acknowledges all batches returned so far. Call it once their effects are durable.
func (f *Feed) Ack(ctx context.Context, opts ...Option) error {
	_, err := f.call(ctx, opts, func(feed *C.dom_feed, o *C.dom_options) *C.dom_call { return C.dom_feed_ack(feed, o) })
	return err
}

// Close ends a waiting Poll with ErrClosed, and acknowledges nothing. It may be repeated, and always returns nil.
func (f *Feed) Close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.interrupt != nil {
		f.interrupt() // call frees the handle.
	} else {
		C.dom_feed_free(f.handle)
	}
	f.handle = nil
	return nil
}

func (f *Feed) call(
	ctx context.Context, opts []Option, start func(*C.dom_feed, *C.dom_options) *C.dom_call,
) (FeedBatch, error) {
	o := feedOptions(opts, false)
	f.mu.Lock()
	defer f.mu.Unlock()
	handle := f.handle
	if handle == nil {
		return FeedBatch{}, closedError("feed")
	}
	if f.interrupt != nil {
		return FeedBatch{}, invalid("another goroutine is already in Poll or Ack")
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	f.interrupt = cancel
	f.mu.Unlock()
	batch, err := do(ctx, f.client, o, func(_ *arena, o *C.dom_options) *C.dom_call {
		return start(handle, o)
	}, (*reply).feedBatch)
	f.mu.Lock()
	f.interrupt = nil

	if f.handle == nil {
		C.dom_feed_free(handle)
		if err != nil && !MaybeApplied(err) {
			err = closedError("feed")
		}
	}
	return batch, err
}

func (r *reply) feedBatch() FeedBatch {
	events := make([]FeedEvent, r.result.rows)
	for i, entry := range r.entries() {
		kind := FeedEventKind(C.dom_call_event(r.call, C.size_t(i)))
		if kind != FeedPut {
			entry.Exists, entry.Value = false, nil
		}
		events[i] = FeedEvent{kind, C.GoString(C.dom_call_home(r.call, C.size_t(i))), entry}
	}
	return FeedBatch{events, !r.has(C.DOM_RESULT_MORE)}
}

func (r *reply) feedInfo(row C.size_t) FeedInfo {
	info := C.dom_call_feed(r.call, row)
	return FeedInfo{
		FeedConfig:       FeedConfig{r.key(row), r.text(row), info.flags&C.DOM_FEED_EXISTING != 0, uint64(info.max_bytes)},
		Home:             C.GoString(info.home),
		Consumer:         C.GoString(info.consumer),
		State:            C.GoString(info.state),
		LagBytes:         uint64(info.lag_bytes),
		Lag:              time.Duration(info.lag_ms) * time.Millisecond,
		RetentionPercent: int(info.retention_percent),
	}
}
