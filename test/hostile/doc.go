// Package hostile tests overload protection. It sends floods and malformed traffic to three real
// nodes on loopback while holders renew their leases. Under every load no lease may be lost, no
// election may occur, no node may crash, and memory must stay bounded. With -hostile.full the loads
// have their full size, and the 99th percentile of renewal latency must stay under 500 ms.
//
// The package has only tests.
package hostile
