package domicile

import (
	"math"
	"math/big"
	"strconv"
)

type txnAddition struct{ amount, low, high int64 }

// Add adds to a counter at the commit, without reading it. Such additions neither conflict nor wait for each other. An
// overflow fails the transaction with ErrOutOfBounds. The transaction must not also put or delete the key.
func (t *Txn) Add(key string, amount int64) error {
	return t.AddWithin(key, amount, math.MinInt64, math.MaxInt64)
}

// AddWithin is like Add, but the transaction fails with ErrOutOfBounds unless the sum is from low to high.
func (t *Txn) AddWithin(key string, amount, low, high int64) error {
	return t.update(func() { t.additions[key] = append(t.additions[key], txnAddition{amount, low, high}) })
}

// afterAdditions returns a copy of the key's value with the additions so far. The commit checks their bounds.
func (t *Txn) afterAdditions(key string, value []byte) ([]byte, error) {
	if len(t.additions[key]) == 0 {
		return clone(value), nil
	}
	counter, _ := strconv.ParseInt(string(value), 10, 64)
	if value != nil && strconv.FormatInt(counter, 10) != string(value) {
		const message = "the transaction adds to a key whose value is not a 64-bit decimal integer"
		return nil, &Error{Status: ErrInvalid, Message: message, Key: key}
	}
	sum := big.NewInt(counter)
	for _, addition := range t.additions[key] {
		sum.Add(sum, big.NewInt(addition.amount))
	}
	return sum.Append(nil, 10), nil
}
