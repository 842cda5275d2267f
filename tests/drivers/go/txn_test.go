package tests

import (
	"context"
	"testing"
	"time"

	domicile "domicile.example/domicile.git/client/drivers/go"
)

func TestContendedTransactionsLoseNoUpdate(t *testing.T) {
	client := connect(t)
	spawn(16, func() {
		must(client.Transaction(ctx, func(txn *domicile.Txn) error {
			return txn.Put(t.Name(), append(must(txn.GetMany(t.Name()))[0], 'x'))
		}))
	})()
	equal(t, len(must(client.Get(ctx, t.Name()))), 16)
}

func TestTransactionCopiesValuesAndSetsExpiry(t *testing.T) {
	client := connect(t)
	expiry := time.UnixMilli(time.Now().Add(24 * time.Hour).UnixMilli())
	must(client.Transaction(ctx, func(txn *domicile.Txn) error {
		is(t, errorOf(txn.Get("txn/own")), domicile.ErrNotFound)
		buffer := []byte("value")
		txn.PutExpiring("txn/own", buffer, expiry)
		buffer[0] = 'x'
		must(txn.Get("txn/own"))[1] = 'x'
		txn.PutExpiring("txn/never", value, time.Time{})
		return txn.Put("txn/default", nil)
	}, domicile.TTL(time.Hour)))
	entries := must(client.GetMany(ctx, []string{"txn/own", "txn/never", "txn/default"}))
	equal(t, entries[0].Value, value)
	equal(t, entries[0].ExpiresAt, expiry)
	equal(t, entries[1].ExpiresAt, time.Time{})
	equal(t, entries[2].ExpiresAt.Sub(entries[2].WrittenAt).Round(time.Hour), time.Hour)
}

func TestPanicWritesNothingAndEndsTheTransaction(t *testing.T) {
	client := connect(t)
	defer func() {
		escaped := recover().(*domicile.Txn)
		is(t, escaped.Put(t.Name(), value), domicile.ErrClosed)
		is(t, errorOf(client.Get(ctx, t.Name())), domicile.ErrNotFound)
	}()
	client.Transaction(ctx, func(txn *domicile.Txn) error {
		txn.Put(t.Name(), value)
		panic(txn)
	})
}

func TestAReadDoesNotReplaceAnExpectation(t *testing.T) {
	client := connect(t)
	must(client.Put(ctx, t.Name(), value))
	for _, writes := range []bool{true, false} {
		retrying, cancel := context.WithCancel(ctx)
		runs := 0
		_, err := client.Transaction(retrying, func(txn *domicile.Txn) error {
			txn.Expect(t.Name(), 0)
			must(txn.Get(t.Name()))
			if writes {
				txn.Delete(t.Name())
			}
			if runs++; runs == 3 {
				cancel()
			}
			return nil
		})
		cancel()
		is(t, err, domicile.ErrCancelled, context.Canceled)
	}
}
