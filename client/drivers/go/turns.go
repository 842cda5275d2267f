package domicile

import (
	linked "container/list"
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// turns lets one client's transactions take turns on a key for which they compete. Only their order depends on it.
type turns struct {
	mu     sync.Mutex
	queues map[string]*linked.List // Of *turn, in order of arrival.
}

// A turn is a transaction's place in a queue. It joins one at most, so no two wait for each other.
//
// A function that has a turn and is not reading may be waiting for a nested transaction, on any goroutine. So one that
// starts at such a time joins no queue until that function has returned.
type turn struct {
	turns    *turns
	deadline time.Time
	key      string
	place    *linked.Element // nil until it has joined a queue.
	ready    chan struct{}   // Closed once it is first.
	attempt  atomic.Pointer[Txn]
	outers   []*Txn
}

func (s *turns) newTurn(deadline time.Time) *turn {
	t := &turn{turns: s, deadline: deadline}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, queue := range s.queues {
		holder := queue.Front().Value.(*turn).attempt.Load()
		if !holder.returned.Load() && holder.openReads.Load() == 0 {
			t.outers = append(t.outers, holder)
		}
	}
	return t
}

// join queues for the first of the keys that has a queue. With start, it starts one if there is none.
func (t *turn) join(start bool, keys ...string) {
	t.turns.mu.Lock()
	defer t.turns.mu.Unlock()
	for _, outer := range t.outers {
		if !outer.returned.Load() {
			return
		}
	}
	t.outers = nil
	for _, key := range keys {
		queue := t.turns.queues[key]
		if t.place != nil || (queue == nil && !start) {
			continue
		}
		t.key, t.ready = key, make(chan struct{})
		if queue == nil {
			if t.turns.queues == nil {
				t.turns.queues = map[string]*linked.List{}
			}
			queue = linked.New()
			t.turns.queues[key] = queue
			close(t.ready)
		}
		t.place = queue.PushBack(t)
	}
}

// wait returns at the turn, the deadline or the end of ctx, and reports whether it had to wait.
func (t *turn) wait(ctx context.Context) bool {
	if t.place == nil {
		return false
	}
	select {
	case <-t.ready:
		return false
	default:
	}
	timer := time.NewTimer(time.Until(t.deadline))
	defer timer.Stop()
	select {
	case <-t.ready:
	case <-timer.C:
	case <-ctx.Done():
	}
	return true
}

func (t *turn) leave() {
	if t.place == nil {
		return
	}
	t.turns.mu.Lock()
	defer t.turns.mu.Unlock()
	queue := t.turns.queues[t.key]
	wasFirst := queue.Front() == t.place
	queue.Remove(t.place)
	if queue.Len() == 0 {
		delete(t.turns.queues, t.key)
	} else if wasFirst {
		close(queue.Front().Value.(*turn).ready)
	}
}
