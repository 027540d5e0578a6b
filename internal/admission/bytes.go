package admission

import (
	"container/list"
	"sync"
)

// Bytes is a memory budget for messages in transit. When it is exceeded, the oldest message is evicted,
// because a legitimate one takes only milliseconds. It is safe for concurrent use.
type Bytes struct {
	max int

	mu       sync.Mutex
	used     int
	messages list.List // of *Message, oldest first
}

// NewBytes returns a budget of max bytes.
func NewBytes(max int) *Bytes { return &Bytes{max: max} }

// Message is one message's share of a budget.
type Message struct {
	budget   *Bytes
	element  *list.Element // nil once it is done or evicted
	size     int
	evict    func()
	evicting sync.Mutex // held while evict runs
}

// Begin registers a message. evict must abort its transfer. It is called at most once, by any caller of Add.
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
		m.budget.used += n
	}
	for m.budget.used > m.budget.max {
		oldest := m.budget.messages.Front().Value.(*Message)
		oldest.remove()
		oldest.evicting.Lock()
		evicted = append(evicted, oldest)
	}
	m.budget.mu.Unlock()
	for _, old := range evicted {
		old.evict()
		old.evicting.Unlock()
	}
}

// Done frees the bytes of m. Once it returns, evict is not running and will not be called. It is idempotent.
func (m *Message) Done() {
	m.budget.mu.Lock()
	m.remove()
	m.budget.mu.Unlock()
	m.evicting.Lock()
	defer m.evicting.Unlock()
}

// remove frees the bytes of m. m.budget.mu must be held.
func (m *Message) remove() {
	if m.element != nil {
		m.budget.messages.Remove(m.element)
		m.budget.used -= m.size
		m.element = nil
	}
}
