// The workload of `dombench transfers` for etcd. Both balances are read in one request, and written in a second one if
// their revisions still hold.
package main

import (
	"context"
	"fmt"
	"math/rand"
	"strconv"

	"go.etcd.io/etcd/clientv3"
)

// transfer moves a random amount between two random accounts, and starts again on a conflict.
func transfer(ctx context.Context, client *clientv3.Client, random *rand.Rand, accounts int) error {
	from := random.Intn(accounts)
	to := (from + 1 + random.Intn(accounts-1)) % accounts
	keys := []string{fmt.Sprintf("account/%010d", from), fmt.Sprintf("account/%010d", to)}
	amount := 1 + random.Intn(100)
	for {
		read, err := client.Txn(ctx).Then(clientv3.OpGet(keys[0]), clientv3.OpGet(keys[1])).Commit()
		if err != nil {
			return err
		}
		var unchanged []clientv3.Cmp
		var puts []clientv3.Op
		for i, change := range []int{-amount, amount} {
			balance, revision := 0, int64(0)
			if rows := read.Responses[i].GetResponseRange().Kvs; len(rows) > 0 {
				if balance, err = strconv.Atoi(string(rows[0].Value)); err != nil {
					return err
				}
				revision = rows[0].ModRevision
			}
			unchanged = append(unchanged, clientv3.Compare(clientv3.ModRevision(keys[i]), "=", revision))
			puts = append(puts, clientv3.OpPut(keys[i], strconv.Itoa(balance+change)))
		}
		written, err := client.Txn(ctx).If(unchanged...).Then(puts...).Commit()
		if err != nil || written.Succeeded {
			return err
		}
	}
}
