package domicile

// #include <domicile.h>
import "C"

import (
	"runtime"
	"sync"
	"unsafe"
)

// A Session gives read-your-writes and monotonic reads to the operations that name it with InSession. The zero value
// is a new session. It is safe for concurrent use, and must not be copied.
type Session struct {
	once  sync.Once
	owner *sessionOwner
}

// A sessionOwner carries the finalizer, which a Session inside another struct could not.
type sessionOwner struct{ handle *C.dom_session }

// handle returns the library's session, which is valid while s is reachable.
func (s *Session) handle() (*C.dom_session, error) {
	s.once.Do(func() {
		s.owner = &sessionOwner{C.dom_session_new(C.dom_bytes{})}
		runtime.SetFinalizer(s.owner, func(o *sessionOwner) { C.dom_session_free(o.handle) })
	})
	if s.owner.handle == nil {
		return nil, &Error{Status: ErrNoMemory}
	}
	return s.owner.handle, nil
}

// Token returns what the session has seen, for Merge in any process. It contains no keys.
func (s *Session) Token() ([]byte, error) {
	defer runtime.KeepAlive(s)
	handle, err := s.handle()
	if err != nil {
		return nil, err
	}
	var token []byte
	for { // Other goroutines may grow the token between two rounds.
		size := int(C.dom_session_export(handle, unsafe.Pointer(firstOf(token)), C.size_t(len(token))))
		if size == 0 {
			return nil, &Error{Status: ErrNoMemory}
		}
		if size <= len(token) {
			return token[:size], nil
		}
		token = make([]byte, size)
	}
}

// Merge adds what a token has seen. If the token is invalid, the session stays as it was.
func (s *Session) Merge(token []byte) error {
	defer runtime.KeepAlive(s)
	handle, err := s.handle()
	if err != nil {
		return err
	}
	var a arena
	defer a.free()
	var message [C.DOM_MESSAGE_SIZE]C.char
	if status := C.dom_session_import(handle, a.bytes(token), &message[0]); status != C.DOM_OK {
		return &Error{Status: Status(status), Message: C.GoString(&message[0])}
	}
	return nil
}
