package domicile

// #include <domicile.h>
import "C"

import (
	"context"
	"io"
	"runtime"
	"sync"
	"time"
)

// uploadPiece limits the bytes that one call copies.
const uploadPiece = 256 << 10

// An Upload is an io.Writer for a value of up to 5 GiB. The key changes only at Commit. It has no Close, since a
// deferred Close would either commit half a value or drop a whole one.
type Upload struct {
	ctx    context.Context
	cancel context.CancelFunc
	client *Client

	mu      sync.Mutex
	handle  *C.dom_upload // nil once it is committed or aborted.
	started bool          // Bytes have been written.
	err     error         // The first failure, which prevents the commit.
}

// Upload starts to write a value. ctx applies until the upload has ended. Defer Abort, write, and then call Commit.
func (c *Client) Upload(ctx context.Context, key string, opts ...Option) (*Upload, error) {
	u := &Upload{client: c}
	err := c.locked(collect(opts), func(a *arena, o *C.dom_options) bool {
		u.handle = C.dom_upload_new(c.handle, a.key(key), o)
		return u.handle != nil
	})
	if err != nil {
		return nil, err
	}
	u.ctx, u.cancel = context.WithCancel(ctx)
	runtime.SetFinalizer(u, (*Upload).Abort)
	return u, nil
}

// PutReader uploads everything from source, and commits it unless source fails.
func (c *Client) PutReader(ctx context.Context, key string, source io.Reader, opts ...Option) (WriteResult, error) {
	u, err := c.Upload(ctx, key, opts...)
	if err != nil {
		return WriteResult{}, err
	}
	defer u.Abort()
	if _, err := io.Copy(u, source); err != nil {
		return WriteResult{}, err
	}
	return u.Commit()
}

// Expect makes the upload fail with ErrConflict unless the key has this version at the commit, where 0 means absent.
// It must precede the first Write, or the upload fails with ErrInvalid.
func (u *Upload) Expect(version uint64) {
	u.configure("Expect", func() { C.dom_upload_expect(u.handle, C.uint64_t(version)) })
}

// SetIdleTimeout sets how long the cluster keeps an upload that sends nothing: by default 10 minutes, and at most 24
// hours. It must precede the first Write, or the upload fails with ErrInvalid.
func (u *Upload) SetIdleTimeout(d time.Duration) {
	u.configure("SetIdleTimeout", func() {
		if d <= 0 || d > 24*time.Hour {
			u.err = invalid("the idle timeout must be positive and at most 24 hours, not %v", d)
			return
		}
		C.dom_upload_set_idle_timeout(u.handle, C.uint32_t(ceilMillis(d)))
	})
}

func (u *Upload) configure(method string, apply func()) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.check() != nil {
		return
	}
	if u.started {
		u.err = invalid("%s must precede the first Write", method)
		return
	}
	apply()
}

// Write appends to the value, and waits while the cluster is behind. After an error, Commit fails too.
func (u *Upload) Write(data []byte) (written int, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for u.check() == nil && written < len(data) {
		piece := data[written:]
		if len(piece) > uploadPiece {
			piece = piece[:uploadPiece]
		}
		u.started = true
		_, u.err = do(u.ctx, u.client, new(options), func(a *arena, _ *C.dom_options) *C.dom_call {
			return C.dom_upload_write(u.handle, a.bytes(piece))
		}, (*reply).nothing)
		if u.err == nil {
			written += len(piece)
		}
	}
	return written, u.check()
}

// Commit replaces the key's value atomically. It ends the upload, whatever the result.
func (u *Upload) Commit() (WriteResult, error) {
	defer u.Abort()
	u.mu.Lock()
	defer u.mu.Unlock()
	if err := u.check(); err != nil {
		return WriteResult{}, err
	}
	return do(u.ctx, u.client, new(options), func(*arena, *C.dom_options) *C.dom_call {
		return C.dom_upload_commit(u.takeHandle())
	}, (*reply).writeResult)
}

// Abort discards the upload without waiting for the cluster, and interrupts a Write or Commit on another goroutine.
// It does nothing if the upload has ended.
func (u *Upload) Abort() {
	u.cancel()
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.handle != nil {
		C.dom_call_free(C.dom_upload_abort(u.takeHandle()))
	}
}

func (u *Upload) check() error {
	if u.handle == nil {
		return closedError("upload")
	}
	return u.err
}

// takeHandle is for the functions that free the handle.
func (u *Upload) takeHandle() *C.dom_upload {
	handle := u.handle
	u.handle = nil
	return handle
}
