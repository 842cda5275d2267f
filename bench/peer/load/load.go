// Package load is the closed loop of `dombench throughput` for other stores: each connection has one put in flight, with
// the same keys and with values that are random throughout. The first failure ends the process, during warm-up too.
// The programs that use it build against Debian's Go packages, in GOPATH mode, without a network.
package load

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand"
	"os"
	"path/filepath"
	"runtime/debug"
	"sort"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Timeout is the longest that one operation may take.
const Timeout = 10 * time.Second

// StartTimeout is the longest that a new cluster may take to become ready.
const StartTimeout = 2 * time.Minute

// Settings holds the flags that all peers share.
type Settings struct {
	Endpoints                             []string
	TLS                                   *tls.Config
	Connections, Keys                     int
	seconds, warmup, keyBytes, valueBytes int
	jsonPath                              string
	drain                                 bool
}

// Operation returns nil only when the store has acknowledged the write as durable on a majority.
// It must not keep value, which the next operation overwrites.
type Operation func(ctx context.Context, key string, value []byte) error

// Check ends the process if err is not nil.
func Check(err error) {
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", filepath.Base(os.Args[0]), err)
		os.Exit(11)
	}
}

// CPUSeconds returns the user and system time of all threads of this process.
func CPUSeconds() float64 {
	var usage syscall.Rusage
	Check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e9
}

// TLSConfig returns a client configuration for mutual TLS 1.3.
func TLSConfig(ca, cert, key string) *tls.Config {
	pair, err := tls.LoadX509KeyPair(cert, key)
	Check(err)
	pem, err := os.ReadFile(ca)
	Check(err)
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		Check(fmt.Errorf("%s holds no certificate", ca))
	}
	return &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: pool, MinVersion: tls.VersionTLS13}
}

// ParseFlags parses the shared flags, and any that the caller has defined.
func ParseFlags() *Settings {
	s := &Settings{}
	endpoints := flag.String("endpoints", "", "comma-separated endpoints; the first is the leader")
	ca := flag.String("ca", "", "CA file")
	cert := flag.String("cert", "", "client certificate")
	key := flag.String("key", "", "client key")
	flag.IntVar(&s.Connections, "connections", 64, "clients, one put in flight each")
	flag.IntVar(&s.seconds, "seconds", 30, "measurement time in seconds")
	flag.IntVar(&s.warmup, "warmup", 5, "warm-up time in seconds")
	flag.IntVar(&s.Keys, "keys", 100000, "number of keys")
	flag.IntVar(&s.keyBytes, "key-size", 24, "key size in bytes")
	flag.IntVar(&s.valueBytes, "value-size", 128, "value size in bytes")
	flag.StringVar(&s.jsonPath, "json", "", "write the result here")
	flag.BoolVar(&s.drain, "drain", false, "also count the operations that are in flight at the end")
	flag.Parse()
	if s.Connections < 1 || s.seconds < 1 || s.Keys < 1 || s.warmup < 0 || s.valueBytes < 0 {
		Check(fmt.Errorf("-connections, -seconds and -keys must be positive, and -warmup and -value-size not negative"))
	}
	s.Endpoints = strings.Split(*endpoints, ",")
	s.TLS = TLSConfig(*ca, *cert, *key)
	return s
}

// Await repeats a check of a starting cluster until it passes, for at most StartTimeout.
func Await(what string, check func() error) {
	deadline := time.Now().Add(StartTimeout)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) {
			Check(fmt.Errorf("timed out waiting for %s: %w", what, err))
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// drive returns the latencies of one connection's operations that completed between begin and end.
func (s *Settings) drive(operate Operation, seed int64, begin, end time.Time) (latencies []time.Duration) {
	random := rand.New(rand.NewSource(seed))
	value := make([]byte, s.valueBytes)
	for time.Now().Before(end) {
		key := fmt.Sprintf("bench/%0*d", s.keyBytes-len("bench/"), random.Intn(s.Keys))
		random.Read(value)
		start := time.Now()
		ctx, cancel := context.WithTimeout(context.Background(), Timeout)
		Check(operate(ctx, key, value))
		cancel()
		if done := time.Now(); done.After(begin) && (s.drain || done.Before(end)) {
			latencies = append(latencies, done.Sub(start))
		}
	}
	return latencies
}

// Run calls connect once for each connection, runs the load and reports the result.
func (s *Settings) Run(connect func(index int) Operation) {
	debug.SetGCPercent(800) // The heap is small, and the collector's CPU time would be taken from the servers.
	operations := make([]Operation, s.Connections)
	for i := range operations {
		operations[i] = connect(i)
	}
	begin := time.Now().Add(time.Duration(s.warmup) * time.Second)
	end := begin.Add(time.Duration(s.seconds) * time.Second)
	latencies := make([][]time.Duration, s.Connections)
	var wait sync.WaitGroup
	for i := range operations {
		wait.Add(1)
		go func(i int) {
			defer wait.Done()
			latencies[i] = s.drive(operations[i], int64(i+1), begin, end)
		}(i)
	}
	time.Sleep(time.Until(begin))
	cpu := CPUSeconds()
	time.Sleep(time.Until(end))
	cpu = (CPUSeconds() - cpu) / float64(s.seconds)
	wait.Wait()
	var all []time.Duration
	for _, some := range latencies {
		all = append(all, some...)
	}
	s.report(all, cpu)
}

func (s *Settings) report(latencies []time.Duration, cpu float64) {
	if len(latencies) == 0 {
		Check(fmt.Errorf("no operation completed in the measured time"))
	}
	sort.Slice(latencies, func(a, b int) bool { return latencies[a] < latencies[b] })
	at := func(q float64) float64 {
		return float64(latencies[int(float64(len(latencies)-1)*q)].Microseconds()) / 1000
	}
	rate := float64(len(latencies)) / float64(s.seconds)
	// An error has ended the process before this point. The count keeps the output like that of dombench.
	fmt.Printf("%.0f op/s   errors 0   generator CPU %.0f %% of a core\n       p50 %.2f  p99 %.2f  max %.2f ms\n",
		rate, cpu*100, at(0.5), at(0.99), at(1))
	if s.jsonPath != "" {
		text, err := json.Marshal(map[string]interface{}{"ops_per_second": rate, "errors": 0, "generator_cpu": cpu,
			"p50_ms": at(0.5), "p99_ms": at(0.99), "max_ms": at(1)})
		Check(err)
		Check(os.WriteFile(s.jsonPath, text, 0o644))
	}
}
