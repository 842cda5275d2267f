package domicile

// #include <domicile.h>
import "C"

import (
	"context"
	"encoding/json"
	"math"
	"time"
)

// An Entry is a key with its value and metadata.
type Entry struct {
	Key       string
	Value     []byte // nil if the key is absent or the value is Large. An empty value is not nil.
	Exists    bool   // False for an absent key in GetMany, and for a deleted or expired one in a watch.
	Large     bool   // Only Download can read the value.
	Size      int64  // Bytes in the whole value.
	Version   uint64
	WrittenAt time.Time
	ExpiresAt time.Time     // Zero if the value does not expire.
	Staleness time.Duration // An upper bound on the age of the result; 0 for a strong read.
	ServedBy  string        // The node that answered, such as "eu/ie/eu-west-1/a/n1", or "" if unknown.
}

// A WriteResult describes a write that was applied.
type WriteResult struct {
	Version  uint64
	Degraded bool   // Only one copy and the witness have acknowledged the write.
	ServedBy string // The node that answered, or "" if unknown.
}

// A DeleteResult also says whether there was a key to delete.
type DeleteResult struct {
	WriteResult
	Existed bool
}

// Get returns a key's value, or ErrNotFound. A value above 1 MiB gives ErrTooLarge, and needs Download.
func (c *Client) Get(ctx context.Context, key string, opts ...Option) ([]byte, error) {
	return do(ctx, c, collect(opts), c.startGet(key), (*reply).value)
}

// GetEntry is like Get, and also returns the metadata. For a value above 1 MiB it sets Large instead of Value.
func (c *Client) GetEntry(ctx context.Context, key string, opts ...Option) (Entry, error) {
	r, err := c.run(ctx, collect(opts), c.startGet(key))
	if err != nil {
		return Entry{Key: key}, err
	}
	defer C.dom_call_free(r.call)
	large := r.result.status == C.DOM_TOO_LARGE && r.result.rows > 0
	if r.result.status != C.DOM_OK && !large {
		return Entry{Key: key}, r.failure(ctx)
	}
	entry := r.entry()
	entry.Key = key
	return entry, nil
}

func (c *Client) startGet(key string) startFunc {
	return func(a *arena, o *C.dom_options) *C.dom_call { return C.dom_get(c.handle, a.key(key), o) }
}

// GetMany reads keys as of one instant, and returns an entry for each, in order. The read is always strong.
func (c *Client) GetMany(ctx context.Context, keys []string, opts ...Option) ([]Entry, error) {
	if len(keys) == 0 {
		return nil, nil
	}
	return do(ctx, c, collect(opts), func(a *arena, o *C.dom_options) *C.dom_call {
		return C.dom_get_many(c.handle, a.keys(keys), C.size_t(len(keys)), o)
	}, (*reply).entries)
}

// keys converts at least one key.
func (a *arena) keys(keys []string) *C.dom_bytes {
	converted := make([]C.dom_bytes, len(keys))
	for i, key := range keys {
		converted[i] = a.key(key)
	}
	return &converted[0]
}

// Put writes a value of up to 1 MiB. Upload takes larger ones.
func (c *Client) Put(ctx context.Context, key string, value []byte, opts ...Option) (WriteResult, error) {
	return do(ctx, c, collect(opts), func(a *arena, o *C.dom_options) *C.dom_call {
		return C.dom_put(c.handle, a.key(key), a.bytes(value), o)
	}, (*reply).writeResult)
}

// CompareAndSet writes only if the key has this version, where 0 means absent. Otherwise it fails with ErrConflict.
func (c *Client) CompareAndSet(
	ctx context.Context, key string, version uint64, value []byte, opts ...Option,
) (WriteResult, error) {
	return do(ctx, c, collect(opts), func(a *arena, o *C.dom_options) *C.dom_call {
		return C.dom_cas(c.handle, a.key(key), C.uint64_t(version), a.bytes(value), o)
	}, (*reply).writeResult)
}

// Add adds to a counter atomically, and returns the sum. A counter is a decimal integer, and an absent key counts as 0.
// The expiry options apply only to a key that it creates. An overflow gives ErrOutOfBounds.
func (c *Client) Add(ctx context.Context, key string, amount int64, opts ...Option) (int64, error) {
	return c.AddWithin(ctx, key, amount, math.MinInt64, math.MaxInt64, opts...)
}

// AddWithin is like Add, but fails with ErrOutOfBounds unless the sum is from low to high.
func (c *Client) AddWithin(ctx context.Context, key string, amount, low, high int64, opts ...Option) (int64, error) {
	return do(ctx, c, collect(opts), func(a *arena, o *C.dom_options) *C.dom_call {
		return C.dom_add(c.handle, a.key(key), C.int64_t(amount), C.int64_t(low), C.int64_t(high), o)
	}, (*reply).counter)
}

// Delete removes a key. An absent key is not an error.
func (c *Client) Delete(ctx context.Context, key string, opts ...Option) (DeleteResult, error) {
	written, err := do(ctx, c, collect(opts), func(a *arena, o *C.dom_options) *C.dom_call {
		return C.dom_delete(c.handle, a.key(key), o)
	}, (*reply).writeResult)
	if e, ok := err.(*Error); ok && e.Status == ErrNotFound {
		return DeleteResult{WriteResult: WriteResult{ServedBy: e.ServedBy}}, nil
	}
	return DeleteResult{written, err == nil}, err
}

// EraseFlags adjust Erase, and can be combined with |.
type EraseFlags uint32

// Without flags, Erase takes one key and waits for every node.
const (
	ErasePrefix EraseFlags = C.DOM_ERASE_PREFIX  // Erase every key with this prefix.
	EraseNoWait EraseFlags = C.DOM_ERASE_NO_WAIT // Return once every node has started.
)

// Erase deletes a key, has every node remove its bytes from disk, and returns a receipt for `domctl audit check`. If
// some nodes have not confirmed, Error.Receipt names them. It is safe to repeat.
func (c *Client) Erase(ctx context.Context, key string, flags EraseFlags, opts ...Option) (json.RawMessage, error) {
	return do(ctx, c, collect(opts), func(a *arena, o *C.dom_options) *C.dom_call {
		return C.dom_erase(c.handle, a.key(key), C.uint(flags), o)
	}, (*reply).receipt)
}

// KeysTogether reports whether two keys share a shard or a subject, by the newest map that the client has.
func (c *Client) KeysTogether(first, second string) (together bool, err error) {
	err = c.locked(new(options), func(a *arena, _ *C.dom_options) bool {
		together = bool(C.dom_keys_together(c.handle, a.key(first), a.key(second)))
		return true
	})
	return together, err
}
