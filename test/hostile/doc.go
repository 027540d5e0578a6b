// Package hostile attacks clusters of real processes on their ports, as somebody who
// may connect and keeps to no rule, while holders renew their leases. It has no code of
// its own outside its tests.
package hostile
