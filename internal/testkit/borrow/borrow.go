// Package borrow makes strings whose memory a test can overwrite, as web frameworks such as Fiber do after each request.
package borrow

import "unsafe"

// Buffer stands for the memory of a request. The zero value is ready to use. It is not safe for concurrent use.
type Buffer struct{ lent [][]byte }

// String returns a string that equals s until [Buffer.Reuse] is called.
func (b *Buffer) String(s string) string {
	memory := []byte(s)
	b.lent = append(b.lent, memory)
	return unsafe.String(unsafe.SliceData(memory), len(memory))
}

// Reuse overwrites all strings that b has returned.
func (b *Buffer) Reuse() {
	for _, memory := range b.lent {
		for i := range memory {
			memory[i] = 'X'
		}
	}
	b.lent = nil
}
