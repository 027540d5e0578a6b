// Package oracle checks what the holders and callers of leases observed. It trusts nothing that a store reports
// about itself.
//
// A hold is an interval during which a holder considered its grant valid. An operation is a call with its start
// time, return time and result. All times come from one reference clock that the code under test cannot read.
package oracle
