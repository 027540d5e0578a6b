//go:build !peers

package main

// etcd and NATS take minutes to compile and to analyze, so the checks of every change leave them out.
var etcdSystems, natsSystems []system
