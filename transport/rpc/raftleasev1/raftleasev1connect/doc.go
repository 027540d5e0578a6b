// Package raftleasev1connect contains the Connect clients and handlers of the raftlease API,
// generated from proto/raftlease/v1.
//
// It is plumbing: Go programs should use package client. Package transport/rpc creates a
// [LeaseServiceClient] or a [ClusterServiceClient] for a node, and has an example.
package raftleasev1connect
