package domicile

// #include <domicile.h>
import "C"

import "context"

// A Range selects the keys of a scan.
type Range struct {
	Prefix   string
	After    string // If set, the scan starts behind this key.
	PageSize uint32 // The most keys per request. Default 1000.
}

// A Scanner iterates over keys in byte order. It needs no closing, and is for one goroutine at a time.
type Scanner struct {
	ctx     context.Context
	client  *Client
	options *options
	rest    Range // What follows the current entry.
	current Entry
	page    []Entry // Fetched, and not yet returned.
	more    bool    // Another page follows.
	err     error
}

// Scan iterates over a range, and fetches pages as needed. It is linearizable per shard, but not a snapshot.
func (c *Client) Scan(ctx context.Context, keys Range, opts ...Option) *Scanner {
	return &Scanner{ctx: ctx, client: c, options: collect(opts), rest: keys, more: true}
}

// Next advances to the next entry. When it returns false, check Err.
func (s *Scanner) Next() bool {
	for len(s.page) == 0 {
		if !s.more || s.err != nil {
			return false
		}
		s.page, s.err = s.fetch()
	}
	s.current, s.page = s.page[0], s.page[1:]
	s.rest.After = s.current.Key
	return true
}

// Entry returns the entry that Next advanced to.
func (s *Scanner) Entry() Entry { return s.current }

// Err returns the error that ended the scan early, or nil.
func (s *Scanner) Err() error { return s.err }

func (s *Scanner) fetch() ([]Entry, error) {
	return do(s.ctx, s.client, s.options, func(a *arena, o *C.dom_options) *C.dom_call {
		prefix, after := a.key(s.rest.Prefix), a.key(s.rest.After)
		return C.dom_scan(s.client.handle, prefix, after, C.uint32_t(s.rest.PageSize), o)
	}, func(r *reply) []Entry {
		s.more = r.has(C.DOM_RESULT_MORE)
		return r.entries()
	})
}
