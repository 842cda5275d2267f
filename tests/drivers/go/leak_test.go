package tests

import (
	"context"
	"io"
	"runtime"
	"runtime/pprof"
	"testing"
	"time"

	domicile "domicile.example/domicile.git/client/drivers/go"
)

// heapBytes returns the C and Go heaps in use, once the finalizers of unreachable objects have run.
func heapBytes() (c, golang int) {
	for round := 0; round < 4; round++ { // Each link in a chain of finalizers takes a collection.
		finalized := make(chan struct{})
		runtime.SetFinalizer(new([64]byte), func(*[64]byte) { close(finalized) })
		runtime.GC()
		select {
		case <-finalized:
		case <-time.After(time.Second):
		}
	}
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return mallocBytes(), int(stats.HeapAlloc)
}

// libraryThreads leaves out the runtime's threads, which it keeps for reuse.
func libraryThreads() int { return threads() - pprof.Lookup("threadcreate").Count() }

// useEverything makes every kind of object. Unless it is tidy, it leaves them to the garbage collector.
func useEverything(t *testing.T, client *domicile.Client, tidy bool) {
	session := new(domicile.Session)
	must(client.GetEntry(ctx, "leak/key", domicile.InSession(session), domicile.RequirePolicy("default")))
	is(t, session.Merge(must(session.Token())), nil)
	must(client.Stats())
	must(client.Transaction(ctx, func(txn *domicile.Txn) error { return txn.Put("leak/txn", value) }))
	equal(t, client.Scan(ctx, domicile.Range{Prefix: "leak/"}).Next(), true)
	is(t, errorOf(client.CompareAndSet(ctx, "leak/key", 1, value)), domicile.ErrConflict)
	is(t, errorOf(client.GetMany(ctx, []string{"leak/key", ""})), domicile.ErrInvalid)
	is(t, errorOf(client.SetSubject(ctx, "leak/key", "\x00")), domicile.ErrInvalid)
	is(t, errorOf(client.Get(ctx, "leak/upload")), domicile.ErrNotFound)

	watcher, upload := must(client.Watch("leak/quiet", nil)), must(client.Upload(ctx, "leak/upload"))
	download := must(client.Download(ctx, "leak/key"))
	must(watcher.Next(ctx))
	brief, release := context.WithTimeout(ctx, time.Millisecond)
	defer release()
	if event, err := watcher.Next(brief); !event.Gap {
		is(t, err, domicile.ErrCancelled)
	}
	must(upload.Write(value))
	equal(t, must(io.ReadAll(download)), value)
	if tidy {
		watcher.Close()
		upload.Abort()
		download.Close()
	}
}

// churn makes 25,000 gets on client, and uses two clients of its own.
func churn(t *testing.T, client *domicile.Client) {
	spawn(250, func() {
		for i := 0; i < 100; i++ {
			if got := must(client.Get(ctx, "leak/key")); string(got) != string(value) {
				t.Errorf("got %q", got)
			}
		}
	})()
	logged := config
	logged.Log = func(domicile.LogLevel, string) {}
	closed, dropped := must(domicile.Connect(ctx, logged)), must(domicile.Connect(ctx, logged))
	spawn(20, func() {
		useEverything(t, closed, true)
		useEverything(t, dropped, false)
	})()
	closed.Close()
	is(t, errorOf(domicile.Connect(ctx, domicile.Config{CAFile: "\x00"})), domicile.ErrInvalid)
}

func TestAMillionCallsLeakNothing(t *testing.T) {
	runtime.LockOSThread() // OpenSSL keeps state for each thread that connects.
	defer runtime.UnlockOSThread()
	connect(t).Close() // The runtime opens its poller.
	fds, goroutines := descriptors(), runtime.NumGoroutine()
	measure := func(rounds int) (c, golang int) {
		client := connect(t) // Stays reachable, with whatever the driver keeps in it.
		must(client.Put(ctx, "leak/key", value))
		connected := mallocBytes()
		for i := 0; i < rounds; i++ {
			churn(t, client)
		}
		waitUntil(t, "the open client keeps no block for each call, which would make 32 MB", func() bool {
			runtime.GC()
			return mallocBytes() < connected+16<<20
		})
		client.Close()
		waitUntil(t, "descriptors, goroutines and threads are released", func() bool {
			runtime.GC()
			return descriptors() <= fds && runtime.NumGoroutine() <= goroutines && libraryThreads() <= 0
		})
		return heapBytes()
	}
	cBefore, goBefore := measure(2)
	threadsBefore := threads()
	cAfter, goAfter := measure(40)
	cGrowth, goGrowth, newThreads := cAfter-cBefore, goAfter-goBefore, threads()-threadsBefore
	t.Logf("the C heap grew by %d bytes, and the Go heap by %d; %d new threads", cGrowth, goGrowth, newThreads)
	const perThread = 8 << 10 // The state of glibc and the runtime.
	if allowed := newThreads * perThread; cGrowth > allowed+64<<10 || goGrowth > allowed+2<<20 {
		t.Error("memory has leaked")
	}
}
