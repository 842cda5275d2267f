// Takes the steps of bench/bench-round-trips through the Go driver. See bench/README.md.

package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"math"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	domicile "domicile.example/domicile.git/client/drivers/go"
)

// timed returns how many milliseconds the action took, as text.
func timed(action func() error) string {
	start := time.Now()
	if err := action(); err != nil {
		log.Fatal(err)
	}
	return strconv.FormatFloat(time.Since(start).Seconds()*1000, 'f', 3, 64)
}

func transact(client *domicile.Client, body func(*domicile.Txn) error, opts ...domicile.Option) error {
	_, err := client.Transaction(context.Background(), body, opts...)
	return err
}

func pay(client *domicile.Client, count int, shop string, payers []string) []string {
	latencies := make([]string, count*len(payers))
	var workers sync.WaitGroup
	for number, payer := range payers {
		workers.Add(1)
		go func(payer string, own []string) {
			defer workers.Done()
			payment := func(txn *domicile.Txn) error {
				if err := txn.AddWithin(payer, -1, 0, math.MaxInt64); err != nil {
					return err
				}
				return txn.Add(shop, 1)
			}
			for i := range own {
				own[i] = timed(func() error { return transact(client, payment) })
			}
		}(payer, latencies[number*count:][:count])
	}
	workers.Wait()
	return latencies
}

// readBalances fails if a key is absent.
func readBalances(txn *domicile.Txn, keys []string) ([]int, error) {
	values, err := txn.GetMany(keys...)
	balances := make([]int, len(values))
	for i := 0; i < len(values) && err == nil; i++ {
		balances[i], err = strconv.Atoi(string(values[i]))
	}
	return balances, err
}

func transfer(txn *domicile.Txn, keys []string) error {
	balances, err := readBalances(txn, keys)
	for i, amount := range []int{-1, 1} {
		if err == nil {
			err = txn.Put(keys[i], []byte(strconv.Itoa(balances[i]+amount)))
		}
	}
	return err
}

func signUp(txn *domicile.Txn, alias, subject string) error {
	if err := txn.Put(subject+"/name", []byte("x")); err != nil {
		return err
	}
	return txn.SetAlias(alias, subject)
}

func takeStep(client *domicile.Client, name string, words []string) (err error) {
	switch name {
	case "get":
		mustGet(client, words[0])
	case "put":
		_, err = client.Put(context.Background(), words[0], []byte("x"))
	case "transfer":
		err = transact(client, func(txn *domicile.Txn) error { return transfer(txn, words) })
	case "read":
		err = transact(client, func(txn *domicile.Txn) error {
			_, failure := readBalances(txn, words)
			return failure
		})
	case "signup":
		err = transact(client, func(txn *domicile.Txn) error { return signUp(txn, words[0], words[1]) },
			domicile.RequireHome(words[2]))
	case "login":
		var found domicile.SubjectHome
		if found, err = client.GetAlias(context.Background(), words[0]); err == nil {
			mustGet(client, found.Subject+"/name")
		}
	default:
		err = fmt.Errorf("there is no step %q", name)
	}
	return err
}

func takeSteps(region string) {
	var client *domicile.Client
	connect := func() (err error) {
		client, err = domicile.Connect(context.Background(), domicile.Config{Region: region})
		return err
	}
	timed(connect)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		switch words[0] {
		case "connect":
			client.Close()
			fmt.Println(timed(connect))
		case "pay":
			fmt.Println(strings.Join(pay(client, positive(words[1]), words[2], words[3:]), " "))
		default:
			fmt.Println(timed(func() error { return takeStep(client, words[0], words[1:]) }))
		}
	}
	client.Close()
}
