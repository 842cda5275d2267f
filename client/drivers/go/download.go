package domicile

// #include <domicile.h>
import "C"

import (
	"context"
	"io"
	"runtime"
	"sync"
)

// A Download is an io.ReadSeekCloser for one version of a value of any size. Read fails with ErrConflict if that
// version has been replaced and its chunks are gone.
type Download struct {
	ctx    context.Context
	cancel context.CancelFunc
	client *Client
	entry  Entry

	mu     sync.Mutex
	handle *C.dom_download // nil once it is closed.
	offset int64
	piece  []byte // Fetched bytes from offset on.
}

// Download opens a key's value, or fails with ErrNotFound. ctx applies until the download is closed.
func (c *Client) Download(ctx context.Context, key string, opts ...Option) (*Download, error) {
	d := &Download{client: c}
	err := c.locked(collect(opts), func(a *arena, o *C.dom_options) bool {
		d.handle = C.dom_download_new(c.handle, a.key(key), o)
		return d.handle != nil
	})
	if err != nil {
		return nil, err
	}
	d.ctx, d.cancel = context.WithCancel(ctx)
	if d.entry, err = do(d.ctx, c, new(options), d.startRead(0), (*reply).entry); err != nil {
		d.Close()
		return nil, err
	}
	d.entry.Key, d.entry.Value = key, nil
	runtime.SetFinalizer(d, (*Download).Close)
	return d, nil
}

// Entry returns the metadata, such as Size and Version. Value and Large are not set.
func (d *Download) Entry() Entry { return d.entry }

// Read returns bytes that have passed their checksum. A failed Read may be repeated.
func (d *Download) Read(buffer []byte) (n int, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.handle == nil {
		return 0, closedError("download")
	}
	if d.offset >= d.entry.Size {
		return 0, io.EOF
	}
	if len(d.piece) == 0 {
		d.piece, err = do(d.ctx, d.client, new(options), d.startRead(d.entry.Size-d.offset), (*reply).value)
	}
	n = copy(buffer, d.piece)
	d.piece = d.piece[n:]
	d.offset += int64(n)
	return n, err
}

// Seek sets the offset of the next Read, without a request.
func (d *Download) Seek(offset int64, whence int) (int64, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.handle == nil {
		return 0, closedError("download")
	}
	switch whence {
	case io.SeekStart:
	case io.SeekCurrent:
		offset += d.offset
	case io.SeekEnd:
		offset += d.entry.Size
	default:
		return 0, invalid("%d is not a valid whence", whence)
	}
	if offset < 0 {
		return 0, invalid("cannot seek to offset %d", offset)
	}
	if skip := offset - d.offset; skip >= 0 && skip < int64(len(d.piece)) {
		d.piece = d.piece[skip:]
	} else {
		d.piece = nil
	}
	d.offset = offset
	return offset, nil
}

// Close releases the download, and interrupts a Read on another goroutine. It may be repeated, and always returns nil.
func (d *Download) Close() error {
	d.cancel()
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.handle != nil {
		C.dom_download_free(d.handle)
	}
	d.handle, d.piece = nil, nil
	return nil
}

func (d *Download) startRead(length int64) startFunc {
	return func(*arena, *C.dom_options) *C.dom_call {
		return C.dom_download_read(d.handle, C.uint64_t(d.offset), C.uint64_t(length))
	}
}
