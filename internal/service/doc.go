// Package service translates between protobuf and a node: the services that clients call, and the
// calls between members. It has package access authorize each client request, and passes it to
// package dispatch.
package service
