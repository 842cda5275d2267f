package domicile

// #include <domicile.h>
import "C"

import "context"

const defaultPageSize = 1000

// A Range selects the keys of a scan. A zero field restricts nothing.
type Range struct {
	Prefix     string
	Start, End string // Whole keys: Start <= key < End, in either direction.
	After      string // Only keys greater than this one.
	Reverse    bool
	KeysOnly   bool   // Values are empty.
	Limit      uint32 // The most keys in all.
	Cursor     string // From a Page with the same prefix, home and direction.
	PageSize   uint32 // The most keys per request. Default 1000.
}

// A Page is part of a scan.
type Page struct {
	Entries []Entry
	Cursor  string // Continues the scan on any client; "" at its end. It contains keys.
}

// An Iterator fetches a listing as needed. It needs no closing, and is for one goroutine at a time.
type Iterator[T any] struct {
	fetch   func() (page []T, more bool, err error)
	current T
	page    []T // Fetched, and not yet returned.
	more    bool
	err     error
}

// A Scanner iterates over keys.
type Scanner = Iterator[Entry]

// Next advances to the next entry. When it returns false, check Err.
func (s *Iterator[T]) Next() bool {
	for len(s.page) == 0 {
		if !s.more || s.err != nil {
			return false
		}
		s.page, s.more, s.err = s.fetch()
	}
	s.current, s.page = s.page[0], s.page[1:]
	return true
}

// Entry returns the entry that Next advanced to.
func (s *Iterator[T]) Entry() T { return s.current }

// Err returns the error that ended the listing early, or nil.
func (s *Iterator[T]) Err() error { return s.err }

// Scan iterates over a range in byte order. It is linearizable per shard, but not a snapshot. The option Home limits it
// to the keys that one policy stores.
func (c *Client) Scan(ctx context.Context, keys Range, opts ...Option) *Scanner {
	return list(ctx, c, &keys, collect(opts), c.startScan, (*reply).entries)
}

// ScanPage returns up to keys.Limit entries of Scan, and a cursor that continues after them. A page of at most 1000 and
// keys.PageSize entries shows each shard at one instant, and may be short although more follow.
func (c *Client) ScanPage(ctx context.Context, keys Range, opts ...Option) (Page, error) {
	entries, cursor, err := onePage(&keys, list(ctx, c, &keys, collect(opts), c.startScan, (*reply).entries))
	return Page{entries, cursor}, err
}

// replyRowsMax is the most rows that one shard returns to a request.
const replyRowsMax = 1000

// onePage fetches from an iterator over rest. A page that fits one request is one reply, since the next would be of a
// later instant.
func onePage[T any](rest *Range, iterator *Iterator[T]) (items []T, cursor string, err error) {
	if rest.Limit == 0 {
		return nil, "", invalid("a page needs a Limit")
	}
	oneReply := rest.Limit <= rest.pageSize() && rest.Limit <= replyRowsMax
	for {
		fetched, more, err := iterator.fetch()
		if err != nil {
			return nil, "", err
		}
		items = append(items, fetched...)
		if !more || oneReply {
			return items, rest.Cursor, nil
		}
	}
}

func (c *Client) startScan(keys *C.dom_range, o *C.dom_options) *C.dom_call {
	return C.dom_scan_range(c.handle, keys, o)
}

// list iterates over rest, and advances its Cursor and Limit with each request.
func list[T any](
	ctx context.Context, c *Client, rest *Range, o *options,
	start func(*C.dom_range, *C.dom_options) *C.dom_call, decode func(*reply) []T,
) *Iterator[T] {
	limited, index := rest.Limit > 0, o.index
	return &Iterator[T]{more: true, fetch: func() ([]T, bool, error) {
		page, err := do(ctx, c, o, func(a *arena, o *C.dom_options) *C.dom_call {
			keys := rest.toC(a)
			keys.home, o.home = o.home, nil
			if index {
				keys.flags |= C.DOM_RANGE_INDEX
			}
			return start(keys, o)
		}, func(r *reply) []T {
			rest.Cursor = r.cursor()
			return decode(r)
		})
		if limited {
			rest.Limit -= uint32(len(page))
		}
		return page, rest.Cursor != "" && (!limited || rest.Limit > 0), err
	}}
}

func (keys Range) pageSize() uint32 {
	if keys.PageSize == 0 {
		return defaultPageSize
	}
	return keys.PageSize
}

func (keys Range) toC(a *arena) *C.dom_range {
	if keys.After != "" && keys.After >= keys.Start {
		keys.Start = keys.After + "\x00"
	}
	keys.PageSize = keys.pageSize()
	if keys.Limit > 0 && keys.Limit < keys.PageSize {
		keys.PageSize = keys.Limit
	}
	converted := &C.dom_range{
		size:   C.sizeof_dom_range,
		prefix: a.key(keys.Prefix),
		start:  a.key(keys.Start),
		end:    a.key(keys.End),
		cursor: a.key(keys.Cursor),
		limit:  C.uint32_t(keys.PageSize),
	}
	if keys.Reverse {
		converted.flags |= C.DOM_RANGE_REVERSE
	}
	if keys.KeysOnly {
		converted.flags |= C.DOM_RANGE_KEYS_ONLY
	}
	return converted
}

func (r *reply) cursor() string { return goString(C.dom_call_cursor(r.call)) }
