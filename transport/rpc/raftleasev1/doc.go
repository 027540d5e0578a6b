// Package raftleasev1 contains the protobuf messages of the raftlease API, generated from
// proto/raftlease/v1. Package raftleasev1connect has the service clients and handlers.
//
// It is plumbing: Go programs should use package client. To call a node directly, start with
// [AcquireRequest], [RenewRequest] and [ReleaseRequest]; package transport/rpc has an example. Every
// error of the services carries an [ErrorDetail].
package raftleasev1
