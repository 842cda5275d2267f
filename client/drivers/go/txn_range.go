package domicile

// #include <domicile.h>
import "C"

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

func (t *Txn) scan(keys Range) ([]Entry, error) {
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
	}, func(r *reply) []Entry {
		t.ranges = append(t.ranges, goBytes(C.dom_call_condition(r.call))...)
		if t.instants++; !r.has(C.DOM_RESULT_SNAPSHOT) {
			t.instants++
		}
		entries := r.entries()
		for i := range entries {
			if entry := &entries[i]; entry.Version == 0 { // The transaction's own write.
				entry.Exists, entry.Value = true, goBytes(C.dom_call_value(r.call, C.size_t(i)))
			}
		}
		return entries
	})
}
