package admission

import (
	"container/list"
	"sync"
)

// Bytes are what has come of messages that are not dealt with yet. When there are too
// many, the message that began first is given up: an honest one takes milliseconds. Safe
// for concurrent use.
type Bytes struct {
	max int

	mu       sync.Mutex
	used     int
	messages list.List // of *Message, the oldest first
}

// NewBytes returns room for max bytes.
func NewBytes(max int) *Bytes { return &Bytes{max: max} }

// Message is one on its way in.
type Message struct {
	all   *Bytes
	place *list.Element // nil when it is over
	size  int
	end   func()
	ends  sync.Mutex // while end runs
}

// Begin notes a new message. end has to make whoever reads it stop, which may be the
// caller of Add; it is called once at most.
func (s *Bytes) Begin(end func()) *Message {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := &Message{all: s, end: end}
	m.place = s.messages.PushBack(m)
	return m
}

// Add notes that n more bytes of m have come.
func (m *Message) Add(n int) {
	m.all.mu.Lock()
	var ended []*Message
	if m.place != nil {
		m.size += n
		m.all.used += n
	}
	for m.all.used > m.all.max {
		oldest := m.all.messages.Front().Value.(*Message)
		oldest.leave()
		oldest.ends.Lock()
		ended = append(ended, oldest)
	}
	m.all.mu.Unlock()
	for _, old := range ended {
		old.end()
		old.ends.Unlock()
	}
}

// Done notes that nothing of m is kept any more. After it end is not called, nor still running:
// what that ends may be gone then. Idempotent.
func (m *Message) Done() {
	m.all.mu.Lock()
	m.leave()
	m.all.mu.Unlock()
	m.ends.Lock()
	defer m.ends.Unlock()
}

// leave takes m out. m.all.mu is held.
func (m *Message) leave() {
	if m.place != nil {
		m.all.messages.Remove(m.place)
		m.all.used -= m.size
		m.place = nil
	}
}
