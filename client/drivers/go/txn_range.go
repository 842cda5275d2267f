package domicile

// #include <domicile.h>
import "C"

import (
	"errors"
	"strings"
)

// scanned is the result of a scan. The condition is empty if the bounds exclude every key.
type scanned struct {
	entries   []Entry
	condition string
}

// Scan returns the keys of a range whose Prefix lies within one subject or {tag}. The commit conflicts if a key has
// entered, left or changed in what was read. A key that the transaction writes has Version 0. The range must have no
// Cursor, and its PageSize is not used.
func (t *Txn) Scan(keys Range) (entries []Entry, err error) {
	err = t.read(func() error {
		entries, err = t.scan(keys)
		return err
	})
	return entries, err
}

// DeletePrefix deletes at the commit what Scan would return, and returns how many keys that is.
func (t *Txn) DeletePrefix(keys Range) (count int, err error) {
	keys.KeysOnly = true
	err = t.read(func() error {
		entries, err := t.scan(keys)
		for _, entry := range entries {
			t.writes[entry.Key] = txnWrite{}
		}
		count = len(entries)
		return err
	})
	return count, err
}

func (t *Txn) scan(keys Range) (entries []Entry, err error) {
	found, known := t.snapshot[keys]
	if !known || t.writesUnder(keys.Prefix) {
		if found, err = t.fetchRange(keys); err != nil {
			return nil, err
		}
	}
	if found.condition != "" {
		t.ranges = append(t.ranges, found.condition...)
		t.scans[keys] = found.condition
	}
	for _, entry := range found.entries {
		entry.Value = clone(entry.Value)
		entries = append(entries, entry)
	}
	return entries, nil
}

func (t *Txn) writesUnder(prefix string) bool {
	for key := range t.writes {
		if strings.HasPrefix(key, prefix) {
			return true
		}
	}
	for key := range t.additions {
		if strings.HasPrefix(key, prefix) {
			return true
		}
	}
	return false
}

func (t *Txn) fetchRange(keys Range) (scanned, error) {
	t.turn.join(false, keys.Prefix)
	t.turn.wait(t.ctx)
	return do(t.ctx, t.client, collect([]Option{t.forReads}), func(a *arena, o *C.dom_options) *C.dom_call {
		txn := C.dom_txn_new(t.client.handle)
		if txn == nil {
			return nil
		}
		defer C.dom_txn_free(txn)
		t.addWrites(a, txn, keys.Prefix)
		converted := keys.toC(a)
		converted.limit = C.uint32_t(keys.Limit)
		return C.dom_txn_scan(txn, converted, o)
	}, func(r *reply) scanned {
		found := scanned{r.entries(), goString(C.dom_call_condition(r.call))}
		if found.condition != "" {
			t.instants++
		}
		if !r.has(C.DOM_RESULT_SNAPSHOT) {
			t.instants++
		}
		for i := range found.entries {
			if entry := &found.entries[i]; entry.Version == 0 { // The transaction's own write.
				entry.Exists, entry.Value = true, goBytes(C.dom_call_value(r.call, C.size_t(i)))
			}
		}
		return found
	})
}

// takeSnapshot reads again what the lost run read. An absence cannot be checked later, so expected ones are read too.
func (t *Txn) takeSnapshot(lost *Txn) error {
	t.expectedBefore = lost.expected
	if len(lost.reads) == 0 && len(lost.scans) == 0 {
		return nil
	}
	var keys []string
	for key := range lost.reads {
		keys = append(keys, key)
	}
	for e := range lost.expected {
		if _, read := lost.reads[e.key]; !read && e.version == 0 {
			keys = append(keys, e.key)
		}
	}
	err := t.readAgain(lost, keys)
	if isRefusal(err) && len(keys) > len(lost.reads) {
		err = t.readAgain(lost, keys[:len(lost.reads)])
	}
	if isRefusal(err) { // The function reads for itself.
		return nil
	}
	return err
}

func isRefusal(err error) bool {
	return errors.Is(err, ErrTooLarge) || errors.Is(err, ErrAccessDenied) || errors.Is(err, ErrResidencyRefused) ||
		errors.Is(err, ErrInvalid)
}

// readAgain reads the keys and repeats the lost run's scans, as of one instant.
func (t *Txn) readAgain(lost *Txn, keys []string) error {
	if len(lost.scans) == 0 {
		return t.fetch(keys, true)
	}
	var ranges []Range
	_, err := do(t.ctx, t.client, collect([]Option{t.forReads}), func(a *arena, o *C.dom_options) *C.dom_call {
		txn := C.dom_txn_new(t.client.handle)
		if txn == nil {
			return nil
		}
		for _, key := range keys {
			C.dom_txn_expect(txn, a.key(key), 0)
		}
		for arguments, condition := range lost.scans {
			ranges = append(ranges, arguments)
			C.dom_txn_expect_range(txn, a.key(condition))
		}
		return C.dom_txn_snapshot(txn, o)
	}, func(r *reply) struct{} {
		entries, first := r.entries(), len(keys)
		for i, key := range keys {
			t.reads[key] = entries[i]
		}
		t.instants, t.snapshot = 1, map[Range]scanned{}
		for _, arguments := range ranges {
			last := first
			for entries[last].Key != "" { // A row without a key has the scan's condition.
				last++
			}
			t.snapshot[arguments] = scanned{entries[first:last], r.text(C.size_t(last))}
			first = last + 1
		}
		return struct{}{}
	})
	return err
}
