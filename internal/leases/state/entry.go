package state

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"time"
)

const (
	entryFormat = 3

	// Limits on the size of an entry. They are far above the size of the granter's batches.
	maxCommands      = 1 << 14
	maxExpireTargets = 1 << 14

	// An oversized field is truncated to one byte more than its limit. The command is then still Rejected, the entry
	// stays small, and everything that can be written to the log can also be read (G8).
	maxEncodedNameLen = maxNameLen + 1
	maxEncodedDataLen = maxDataLen + 1
)

// EncodeEntry encodes e as the data of one log entry. An oversized name, owner or data field is truncated to one byte
// more than its limit, so that the command is still Rejected. EncodeEntry panics on an unknown Kind, on more than 16384
// commands, and on more than 16384 ExpireTargets in one command.
func EncodeEntry(e Entry) []byte {
	n := len(e.Commands)
	if n > maxCommands {
		panic(fmt.Sprintf("state.EncodeEntry: %d commands, want at most %d", n, maxCommands))
	}
	size := 32
	for _, c := range e.Commands {
		size += c.Size()
	}
	b := append(make([]byte, 0, size), entryFormat)
	b = binary.AppendUvarint(b, e.Term)
	b = binary.AppendUvarint(b, uint64(n))
	for _, c := range e.Commands {
		b = appendCommand(b, c)
	}
	return b
}

// appendCommand appends all fields, including those that the Kind does not use. A zero value takes one byte.
func appendCommand(b []byte, c Command) []byte {
	if !c.Kind.isKnown() {
		panic(fmt.Sprintf("state.EncodeEntry: kind %d, want %d to %d", c.Kind, KindAcquire, kindEnd-1))
	}
	if len(c.ExpireTargets) > maxExpireTargets {
		panic(fmt.Sprintf("state.EncodeEntry: %d ends, want at most %d", len(c.ExpireTargets), maxExpireTargets))
	}
	b = appendString(append(b, byte(c.Kind)), c.Name, maxEncodedNameLen)
	b = appendString(b, c.Owner, maxEncodedNameLen)
	b = binary.AppendUvarint(b, c.Token)
	b = binary.AppendUvarint(b, uint64(c.TTL))
	b = appendOrder(b, c.Order)
	b = appendString(b, c.Data, maxEncodedDataLen)
	b = binary.AppendUvarint(b, uint64(len(c.ExpireTargets)))
	for _, e := range c.ExpireTargets {
		b = appendString(b, e.Name, maxEncodedNameLen)
		b = binary.AppendUvarint(b, e.Token)
		b = binary.AppendUvarint(b, e.Revision)
	}
	return b
}

// Size returns a slight overestimate of the encoded size of c in bytes.
func (c Command) Size() int {
	size := len(c.Name) + len(c.Owner) + len(c.Data) + 64
	for _, e := range c.ExpireTargets {
		size += len(e.Name) + 24
	}
	return size
}

// DecodeEntry decodes the data of a log entry. The result shares no memory with b. It returns a *FormatError for
// anything that EncodeEntry does not write: an unknown version or kind, an oversized field, padding, truncation or
// trailing bytes.
func DecodeEntry(b []byte) (Entry, error) {
	d := &decoder{inputName: "log entry", r: bytes.NewReader(b)}
	d.expectFormat(entryFormat)
	e := Entry{Term: d.uvarint("term")}
	n := d.number("number of commands", maxCommands)
	e.Commands = make([]Command, 0, min(n, 1<<10))
	for len(e.Commands) < n && d.err == nil {
		e.Commands = append(e.Commands, d.readCommand())
	}
	if err := d.finish(); err != nil {
		return Entry{}, err
	}
	return e, nil
}

func (d *decoder) readCommand() Command {
	at := d.offset
	c := Command{Kind: Kind(d.number("command kind", 127))}
	if !c.Kind.isKnown() {
		d.failWith(&FormatError{Offset: at, Newer: c.Kind >= kindEnd,
			Why: fmt.Sprintf("command kind is %d, want %d to %d", c.Kind, KindAcquire, kindEnd-1)})
	}
	c.Name, c.Owner = d.string("name", maxEncodedNameLen), d.string("owner", maxEncodedNameLen)
	c.Token, c.TTL = d.uvarint("token"), time.Duration(d.uvarint("ttl"))
	c.Order = d.readOrder()
	c.Data = append(c.Data, d.bytes("data", maxEncodedDataLen)...) // stays nil if the data is empty
	for n := d.number("number of ends", maxExpireTargets); len(c.ExpireTargets) < n && d.err == nil; {
		c.ExpireTargets = append(c.ExpireTargets, ExpireTarget{Name: d.string("name", maxEncodedNameLen), Token: d.uvarint("token"), Revision: d.uvarint("revision")})
	}
	return c
}

func appendOrder(b []byte, o Order) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(b, o.Writer), o.Number)
}

func (d *decoder) readOrder() Order { return Order{d.uvarint("writer"), d.uvarint("number")} }
