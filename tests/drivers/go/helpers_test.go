package tests

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	domicile "domicile.example/domicile.git/client/drivers/go"
)

const limit = 2 * time.Minute

var (
	ctx    = context.Background()
	config = domicile.Config{ConnectTimeout: limit, Timeout: limit, Wait: true}
	value  = []byte("value")
)

func must[T any](result T, err error) T {
	if err != nil {
		panic(err)
	}
	return result
}

func errorOf[T any](_ T, err error) error { return err }

func is(t *testing.T, err error, targets ...error) {
	t.Helper()
	for _, target := range targets {
		if !errors.Is(err, target) {
			t.Errorf("got error %v, want %v", err, target)
		}
	}
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %#v, want %#v", got, want)
	}
}

func connect(t *testing.T) *domicile.Client {
	client := must(domicile.Connect(ctx, config))
	t.Cleanup(func() { client.Close() })
	return client
}

func waitUntil(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for start := time.Now(); !condition(); time.Sleep(5 * time.Millisecond) {
		if time.Since(start) > limit {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// spawn runs fn on count goroutines, and returns a function that waits for them.
func spawn(count int, fn func()) (wait func()) {
	var group sync.WaitGroup
	group.Add(count)
	for i := 0; i < count; i++ {
		go func() {
			defer group.Done()
			fn()
		}()
	}
	return group.Wait
}

// spawnCounted is like spawn, but returns only when one of the client's statistics has grown by count.
func spawnCounted(t *testing.T, client *domicile.Client, stat string, count int, fn func()) (wait func()) {
	t.Helper()
	target := must(client.Stats())[stat] + uint64(count)
	wait = spawn(count, fn)
	waitUntil(t, stat+" has grown", func() bool { return must(client.Stats())[stat] >= target })
	return wait
}

// pauseNode stops the node of `domctl dev`, so that calls stay open.
func pauseNode(t *testing.T) (resume func()) {
	text := must(os.ReadFile(os.Getenv("DEMO_DIR") + "/local-n1/pid"))
	pid := must(strconv.Atoi(strings.TrimSpace(string(text))))
	resume = func() { is(t, syscall.Kill(pid, syscall.SIGCONT), nil) }
	t.Cleanup(resume)
	is(t, syscall.Kill(pid, syscall.SIGSTOP), nil)
	waitUntil(t, "every thread of the node has stopped", func() bool {
		for _, path := range must(filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))) {
			if stat, _ := os.ReadFile(path); !bytes.Contains(stat, []byte(") T ")) {
				return false
			}
		}
		return true
	})
	return resume
}

func descriptors() int { return len(must(os.ReadDir("/proc/self/fd"))) }

func threads() int { return len(must(os.ReadDir("/proc/self/task"))) }
