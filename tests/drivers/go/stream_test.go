package tests

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand"
	"testing"
	"testing/iotest"
	"time"

	domicile "domicile.example/domicile.git/client/drivers/go"
)

func randomBytes(size int) []byte {
	data := make([]byte, size)
	rand.New(rand.NewSource(1)).Read(data)
	return data
}

func TestStreamsFollowTheIOContracts(t *testing.T) {
	client := connect(t)
	for _, size := range []int{0, 100, 1<<20 + 77} {
		data := randomBytes(size)
		written := must(client.PutReader(ctx, t.Name(), bytes.NewReader(data)))
		download := must(client.Download(ctx, t.Name()))
		equal(t, download.Entry().Version, written.Version)
		if err := iotest.TestReader(download, data); err != nil {
			t.Errorf("%d bytes: %.200s", size, err)
		}
		is(t, errorOf(download.Seek(-1, io.SeekStart)), domicile.ErrInvalid)
		download.Close()
	}
}

func TestFailedUploadsCommitNothing(t *testing.T) {
	client := connect(t)
	broken := errors.New("the source failed")
	source := io.MultiReader(bytes.NewReader(randomBytes(2<<20)), iotest.ErrReader(broken))
	is(t, errorOf(client.PutReader(ctx, t.Name(), source)), broken)

	uploading, cancel := context.WithCancel(ctx)
	upload := must(client.Upload(uploading, t.Name()))
	must(upload.Write(value))
	cancel()
	is(t, errorOf(upload.Commit()), domicile.ErrCancelled)

	upload = must(client.Upload(ctx, t.Name()))
	must(upload.Write(value))
	upload.Expect(1)
	is(t, errorOf(upload.Commit()), domicile.ErrInvalid)

	upload = must(client.Upload(ctx, t.Name()))
	upload.SetIdleTimeout(25 * time.Hour)
	is(t, errorOf(upload.Commit()), domicile.ErrInvalid)

	is(t, errorOf(client.Get(ctx, t.Name())), domicile.ErrNotFound)
}

func TestClosingInterruptsStreams(t *testing.T) {
	client, data := connect(t), randomBytes(2<<20)
	must(client.PutReader(ctx, t.Name(), bytes.NewReader(data)))
	download, upload := must(client.Download(ctx, t.Name())), must(client.Upload(ctx, t.Name()))
	pauseNode(t)

	wait := spawnCounted(t, client, "calls_started", 1, func() {
		is(t, errorOf(download.Read(data)), domicile.ErrCancelled)
	})
	download.Close()
	wait()

	must(upload.Write(data[:1<<20])) // The library buffers this much.
	wait = spawnCounted(t, client, "calls_started", 1, func() {
		is(t, errorOf(upload.Write(data)), domicile.ErrCancelled)
	})
	upload.Abort()
	wait()
}

func TestWatchTokenNeverRunsAhead(t *testing.T) {
	client := connect(t)
	watcher := must(client.Watch("{watch}", nil))
	defer watcher.Close()
	equal(t, must(watcher.Next(ctx)).Gap, true)
	brief, release := context.WithTimeout(ctx, 20*time.Millisecond)
	defer release()
	is(t, errorOf(watcher.Next(brief)), context.DeadlineExceeded)

	must(client.Transaction(ctx, func(txn *domicile.Txn) error {
		txn.Put("{watch}a", value)
		return txn.Put("{watch}b", value)
	}))
	first := must(watcher.Next(ctx))
	must(client.Put(ctx, "{watch}c", value))
	resumesAt := func() string {
		resumed := must(client.Watch("{watch}", watcher.Token()))
		defer resumed.Close()
		return must(resumed.Next(ctx)).Key
	}
	equal(t, resumesAt(), first.Key)
	must(watcher.Next(ctx))
	equal(t, resumesAt(), "{watch}c")
}

func TestWatchRefusesASecondNextAndCloseEndsTheFirst(t *testing.T) {
	watcher := must(connect(t).Watch(t.Name(), nil))
	must(watcher.Next(ctx))
	errs := make(chan error)
	spawn(2, func() { errs <- errorOf(watcher.Next(ctx)) })
	is(t, <-errs, domicile.ErrInvalid)
	spawn(2, func() { watcher.Close() })()
	is(t, <-errs, domicile.ErrClosed)
}
