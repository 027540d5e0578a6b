// Package admission limits the connections, memory and CPU time that peers can consume.
//
// At a limit, [Conns], [AcceptQueue] and [Bytes] evict the oldest or idlest occupant instead of rejecting
// the newcomer, so a flood mostly evicts itself. An [IdleQueue] delays client work until a processor is
// free, and a [Conn] on which a lease was granted or renewed goes ahead of other clients. Package
// httplimit limits HTTP calls. docs/design/admission.md explains each mechanism.
package admission
