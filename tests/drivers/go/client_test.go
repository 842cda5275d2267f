package tests

import (
	"context"
	"io"
	"math"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	domicile "domicile.example/domicile.git/client/drivers/go"
)

func TestCancelSaysWhetherAWriteMayApply(t *testing.T) {
	narrow := config
	narrow.MaxInFlight = 1
	client := must(domicile.Connect(ctx, narrow))
	defer client.Close()
	must(client.Put(ctx, "cancel/sent", value))
	resume := pauseNode(t)

	first, cancel := context.WithCancel(ctx)
	var sent error
	wait := spawnCounted(t, client, "requests_sent", 1, func() { _, sent = client.Put(first, "cancel/sent", nil) })
	second, release := context.WithTimeout(ctx, 50*time.Millisecond)
	defer release()
	_, queued := client.Put(second, "cancel/unsent", value)
	cancel()
	wait()
	resume()

	is(t, sent, domicile.ErrUnknownOutcome, context.Canceled)
	equal(t, domicile.MaybeApplied(sent), true)
	equal(t, domicile.Retryable(sent), false)
	is(t, queued, domicile.ErrCancelled, context.DeadlineExceeded)
	equal(t, domicile.MaybeApplied(queued), false)
	is(t, errorOf(client.Put(first, "cancel/unsent", value)), domicile.ErrCancelled, context.Canceled)
	is(t, errorOf(client.Get(ctx, "cancel/unsent")), domicile.ErrNotFound)
}

func TestCancelConnect(t *testing.T) {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	silent := config
	silent.Endpoints = []string{listener.Addr().String()}
	connecting, cancel := context.WithCancel(ctx)
	wait := spawn(1, func() {
		is(t, errorOf(domicile.Connect(connecting, silent)), domicile.ErrCancelled, context.Canceled)
	})
	defer must(listener.Accept()).Close()
	cancel()
	wait()
}

func TestOpenCallsWaitForRoomWithoutThreads(t *testing.T) {
	client := connect(t)
	must(client.Put(ctx, t.Name(), value))
	resume := pauseNode(t)
	before := threads()
	wait := spawnCounted(t, client, "calls_started", 6000, func() {
		equal(t, must(client.Get(ctx, t.Name())), value)
	})
	if grown := threads() - before; grown > 1000 {
		t.Errorf("6000 open calls took %d threads", grown)
	}
	resume()
	wait()
}

func TestCloseUnderLoad(t *testing.T) {
	must(connect(t).Put(ctx, t.Name(), value))
	for round := 0; round < 20; round++ {
		client := connect(t)
		wait := spawnCounted(t, client, "calls_started", 32, func() {
			var err error
			for err == nil {
				_, err = client.Get(ctx, t.Name())
			}
			is(t, err, domicile.ErrClosed)
		})
		spawn(4, func() { client.Close() })()
		wait()
	}
}

func TestObjectsOutliveTheirClient(t *testing.T) {
	client := connect(t)
	must(client.Put(ctx, t.Name(), value))
	watcher := must(client.Watch(t.Name(), nil))
	upload, download := must(client.Upload(ctx, t.Name())), must(client.Download(ctx, t.Name()))
	scanner := client.Scan(ctx, domicile.Range{})
	client.Close()
	for round := 0; round < 2; round++ { // In the second, the objects are closed too.
		equal(t, scanner.Next(), false)
		for _, err := range []error{
			scanner.Err(), errorOf(watcher.Next(ctx)), errorOf(io.ReadAll(download)),
			errorOf(upload.Write(value)), errorOf(upload.Commit()), errorOf(client.Put(ctx, "k", nil)),
			errorOf(client.Watch("", nil)), errorOf(client.Stats()),
		} {
			is(t, err, domicile.ErrClosed)
			equal(t, domicile.MaybeApplied(err), false)
		}
		watcher.Close()
		download.Close()
	}
}

func TestExitWithCallsInFlight(t *testing.T) {
	if os.Getenv("TEST_CHILD") == "" {
		child := exec.Command(os.Args[0], "-test.run="+t.Name())
		child.Env = append(os.Environ(), "TEST_CHILD=1")
		equal(t, string(must(child.CombinedOutput())), "PASS\n")
		return
	}
	client := must(domicile.Connect(ctx, config))
	spawnCounted(t, client, "calls_started", 100, func() {
		for {
			must(client.Put(ctx, "exit", value))
		}
	})
}

func TestChildProcessesInheritNothing(t *testing.T) {
	inherited := func() string { return string(must(exec.Command("ls", "/proc/self/fd").Output())) }
	before := inherited()
	client := connect(t)
	equal(t, inherited(), before)
	must(client.Put(ctx, t.Name(), value))
}

func TestIndependentOfHostOpenSSL(t *testing.T) {
	equal(t, disableHostOpenSSL(), true)
	must(connect(t).Put(ctx, t.Name(), value))
}

func TestLoggerMayBlockAndUseTheClient(t *testing.T) {
	connected, lines := make(chan *domicile.Client), make(chan string)
	var once sync.Once
	logged := config
	logged.Log = func(level domicile.LogLevel, message string) {
		once.Do(func() {
			client := <-connected
			must(client.Put(ctx, t.Name(), value))
			client.Close()
			lines <- level.String() + ": " + message
		})
	}
	connected <- must(domicile.Connect(ctx, logged))
	if line := <-lines; strings.HasPrefix(line, "LogLevel") || strings.HasSuffix(line, ": ") {
		t.Errorf("the line lacks a level or text: %q", line)
	}
}

func TestBadArguments(t *testing.T) {
	client := connect(t)
	for _, option := range []domicile.Option{
		domicile.Timeout(0), domicile.Timeout(-1), domicile.Timeout(math.MaxInt64), domicile.TTL(0),
		domicile.TTL(-time.Millisecond), domicile.ExpiresAt(time.Time{}), domicile.ExpiresAt(time.Unix(0, 1)),
		domicile.Level(5), domicile.RequirePolicy(""), domicile.RequirePolicy("default\x00x"),
		domicile.WrittenFor(""),
	} {
		is(t, errorOf(client.Put(ctx, t.Name(), value, option)), domicile.ErrInvalid)
	}
	is(t, errorOf(client.Get(ctx, t.Name())), domicile.ErrNotFound)
	is(t, errorOf(client.Watch("", value)), domicile.ErrInvalid)
	is(t, errorOf(domicile.Connect(ctx, domicile.Config{Timeout: -1})), domicile.ErrInvalid)
	is(t, errorOf(new(domicile.Client).Get(ctx, "k")), domicile.ErrClosed)
}

func TestShortDurationsRoundUp(t *testing.T) {
	client := connect(t)
	must(client.Put(ctx, t.Name(), value, domicile.TTL(time.Nanosecond)))
	waitUntil(t, "the key expires", func() bool { return !must(client.GetMany(ctx, []string{t.Name()}))[0].Exists })
	pauseNode(t)
	_, err := client.Get(ctx, t.Name(), domicile.Timeout(time.Nanosecond))
	equal(t, domicile.Retryable(err), true)
}

func TestEntry(t *testing.T) {
	client := connect(t)
	written := must(client.Put(ctx, "entry\x00\xff", nil))
	equal(t, must(client.GetEntry(ctx, "entry\x00\xff")), domicile.Entry{
		Key: "entry\x00\xff", Value: []byte{}, Exists: true, Version: written.Version,
		WrittenAt: time.UnixMicro(int64(written.Version >> 12)), ServedBy: written.ServedBy,
	})
	equal(t, must(client.KeysTogether("{tag}a", "{tag}b")), true)
}
