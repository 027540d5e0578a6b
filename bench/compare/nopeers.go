//go:build !peers

package main

// etcd and NATS take minutes to compile and analyze, so the routine checks leave them out.
var etcdSystems, natsSystems []system

var etcdContenders []contender
