// Command bench measures gets through the Go driver, with a goroutine for each get in flight. See bench/bench-drivers.
package main

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"os"
	"sort"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	domicile "domicile.example/domicile.git/client/drivers/go"
)

func usage() {
	fmt.Fprintln(os.Stderr, "usage: bench native KEY COUNT IN_FLIGHT, or bench steps REGION")
	os.Exit(2)
}

func positive(text string) int {
	number, err := strconv.Atoi(text)
	if err != nil || number <= 0 {
		usage()
	}
	return number
}

func mustGet(client *domicile.Client, key string) []byte {
	value, err := client.Get(context.Background(), key)
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// measure returns the latency of each of count calls.
func measure(call func(), count, inFlight int) []time.Duration {
	latencies := make([]time.Duration, count)
	var started atomic.Int64
	var workers sync.WaitGroup
	workers.Add(inFlight)
	for i := 0; i < inFlight; i++ {
		go func() {
			defer workers.Done()
			for n := started.Add(1); n <= int64(count); n = started.Add(1) {
				start := time.Now()
				call()
				latencies[n-1] = time.Since(start)
			}
		}()
	}
	workers.Wait()
	return latencies
}

func main() {
	if len(os.Args) == 3 && os.Args[1] == "steps" {
		takeSteps(os.Args[2])
		return
	}
	if len(os.Args) != 5 || os.Args[1] != "native" {
		usage()
	}
	key, count, inFlight := os.Args[2], positive(os.Args[3]), positive(os.Args[4])
	client, err := domicile.Connect(context.Background(), domicile.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	expected := mustGet(client, key)
	get := func() {
		if !bytes.Equal(mustGet(client, key), expected) {
			log.Fatal("a get returned a different value")
		}
	}

	measure(get, count/10, inFlight) // Warm-up.
	start := time.Now()
	latencies := measure(get, count, inFlight)
	rate := float64(count) / time.Since(start).Seconds()
	sort.Slice(latencies, func(i, j int) bool { return latencies[i] < latencies[j] })
	fmt.Printf("{\"gets_per_s\": %.0f, \"p50_us\": %.1f}\n", rate, latencies[count/2].Seconds()*1e6)
}
