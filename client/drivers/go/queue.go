package domicile

// #include <domicile.h>
import "C"

import (
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	completionBatch = 256
	logBacklog      = 256
)

// A queue tells goroutines that their calls have ended. One goroutine waits for the library's completion queue in the
// runtime's poller, so a queued call occupies no thread, and no Go code runs on the library's.
type queue struct {
	handle  *C.dom_queue
	file    *os.File // A duplicate of the handle's descriptor, which only the library may close.
	logs    chan logLine
	pending sync.WaitGroup // Counts the calls between enter and leave.
	open    atomic.Int32   // The same count, which a WaitGroup does not reveal.
	stopped chan struct{}  // Closed when poll has returned.

	mu      sync.Mutex
	waiters map[*C.dom_call]chan struct{}
}

func newQueue() (*queue, error) {
	handle := C.dom_queue_new()
	if handle == nil {
		return nil, &Error{Status: ErrNoMemory, Message: "no memory or file descriptor for a completion queue"}
	}
	file, raw, err := pollable(uintptr(C.dom_queue_fd(handle)))
	if err != nil {
		C.dom_queue_free(handle)
		return nil, &Error{Status: ErrNoMemory, Message: "cannot poll the completion queue", cause: err}
	}
	q := &queue{
		handle:  handle,
		file:    file,
		logs:    make(chan logLine, logBacklog),
		stopped: make(chan struct{}),
		waiters: make(map[*C.dom_call]chan struct{}),
	}
	go q.poll(raw)
	return q, nil
}

// pollable registers a duplicate of a non-blocking descriptor with the runtime's poller.
func pollable(fd uintptr) (*os.File, syscall.RawConn, error) {
	duplicate, _, errno := syscall.Syscall(syscall.SYS_FCNTL, fd, syscall.F_DUPFD_CLOEXEC, 0)
	if errno != 0 {
		return nil, nil, os.NewSyscallError("fcntl", errno)
	}
	file := os.NewFile(duplicate, "domicile completion queue")
	raw, err := file.SyscallConn()
	if err == nil {
		err = file.SetReadDeadline(time.Time{}) // Fails if the poller refused the file, which NewFile hides.
	}
	if err != nil {
		file.Close()
		return nil, nil, err
	}
	return file, raw, nil
}

// enter keeps the queue open for a call until leave, and reports whether it is the only one.
func (q *queue) enter() bool {
	q.pending.Add(1)
	return q.open.Add(1) == 1
}

func (q *queue) leave() {
	q.open.Add(-1)
	q.pending.Done()
}

// add returns a channel that is closed when the call has ended. Only the caller cancels or frees the call, so the two
// cannot race.
func (q *queue) add(call *C.dom_call) <-chan struct{} {
	done := make(chan struct{})
	q.mu.Lock()
	q.waiters[call] = done
	C.dom_queue_add(q.handle, call, 0) // Under mu, so that at most one thread waits for the library's lock here.
	q.mu.Unlock()
	return done
}

func (q *queue) poll(raw syscall.RawConn) {
	defer close(q.stopped)
	// Read calls the function whenever the descriptor becomes readable, and fails once the file is closed.
	batch := make([]C.dom_completion, completionBatch)
	_ = raw.Read(func(uintptr) bool {
		q.drain(batch)
		return false
	})
	q.drain(batch) // The last log lines.
}

// drain empties the queue, as the edge-triggered poller requires.
func (q *queue) drain(batch []C.dom_completion) {
	for count := len(batch); count == len(batch); {
		count = int(C.dom_queue_take(q.handle, &batch[0], C.size_t(len(batch)), 0))
		for i, completion := range batch[:count] {
			batch[i].call = nil // The garbage collector must not meet a pointer to freed C memory.
			if completion.log_level != 0 {
				q.log(completion)
			} else {
				q.wake(completion.call)
			}
		}
	}
}

func (q *queue) wake(call *C.dom_call) {
	q.mu.Lock()
	done := q.waiters[call]
	delete(q.waiters, call)
	q.mu.Unlock()
	close(done)
}

func (q *queue) log(completion C.dom_completion) {
	select {
	case q.logs <- logLine{LogLevel(completion.log_level), C.GoString(C.dom_call_message(completion.call))}:
	default:
	}
	C.dom_call_free(completion.call)
}

// close waits for every call to leave. None may enter any more.
func (q *queue) close() {
	q.pending.Wait()
	q.file.Close()
	<-q.stopped
	close(q.logs)
	C.dom_queue_free(q.handle)
}
