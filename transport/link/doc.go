// Package link carries calls over one lasting connection: any number at a time, and each is
// answered when it is done. Members use it among each other (transport.Link), and busy clients with
// their member (package rpc).
//
// It promises that an error says whether the call can have been handled (NotSent, G6), that the
// handler of a call which is given up hears of that, and that the other side is given up after 3 s of
// silence while a call is under way. It neither opens connections nor knows what calls mean.
package link
