package admission

import (
	"container/list"
	"sync"
)

// Bytes is a memory budget for messages in transit. When the budget is exceeded, the oldest message is evicted, because
// a legitimate message is in transit for only milliseconds. It is safe for concurrent use.
type Bytes struct {
	maxBytes int

	mu        sync.Mutex
	usedBytes int
	messages  list.List // of *Message, oldest first
}

// NewBytes returns a budget of max bytes.
func NewBytes(max int) *Bytes { return &Bytes{maxBytes: max} }

// Message is one message's share of a budget.
type Message struct {
	budget  *Bytes
	element *list.Element // in budget.messages; nil once the message is done or evicted
	size    int
	evict   func()
	evictMu sync.Mutex // held while evict runs
}

// Begin registers a message. evict must abort the message's transfer. evict is called at most once, by whichever call
// of Add exceeds the budget.
func (s *Bytes) Begin(evict func()) *Message {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := &Message{budget: s, evict: evict}
	m.element = s.messages.PushBack(m)
	return m
}

// Add counts n more bytes of m, and evicts messages, possibly m, until the budget is met.
func (m *Message) Add(n int) {
	m.budget.mu.Lock()
	var evicted []*Message
	if m.element != nil {
		m.size += n
		m.budget.usedBytes += n
	}
	for m.budget.usedBytes > m.budget.maxBytes {
		oldest := m.budget.messages.Front().Value.(*Message)
		oldest.remove()
		oldest.evictMu.Lock()
		evicted = append(evicted, oldest)
	}
	m.budget.mu.Unlock()
	for _, old := range evicted {
		old.evict()
		old.evictMu.Unlock()
	}
}

// Done frees the bytes of m. Once it returns, evict is not running and will not be called. It is idempotent.
func (m *Message) Done() {
	m.budget.mu.Lock()
	m.remove()
	m.budget.mu.Unlock()
	m.evictMu.Lock()
	defer m.evictMu.Unlock()
}

// remove frees the bytes of m. m.budget.mu must be held.
func (m *Message) remove() {
	if m.element != nil {
		m.budget.messages.Remove(m.element)
		m.budget.usedBytes -= m.size
		m.element = nil
	}
}
