package rpc

import (
	"errors"
	"fmt"
	"mime"
	"net/http"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
	"github.com/raftlease/raftlease/transport/rpc/raftleasev1/raftleasev1connect"
)

// procedurePaths is the set of URL paths of all methods in the schema, plus linkPath.
var procedurePaths = func() map[string]bool {
	paths := map[string]bool{linkPath: true}
	for _, file := range []protoreflect.FileDescriptor{
		pb.File_raftlease_v1_lease_proto, pb.File_raftlease_v1_cluster_proto, pb.File_raftlease_v1_peer_proto,
	} {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				paths[fmt.Sprintf("/%s/%s", service.FullName(), service.Methods().Get(j).Name())] = true
			}
		}
	}
	return paths
}()

// hasMethod reports whether the path of r names a method in the schema, or a route that is registered separately in
// mux.
func hasMethod(mux *http.ServeMux, r *http.Request) bool {
	if procedurePaths[r.URL.Path] {
		return true
	}
	_, pattern := mux.Handler(r)
	return pattern != "" && pattern == r.URL.Path
}

// refuseUnknownMethod responds without reading the body. A streaming call, such as gRPC server
// reflection, keeps its body open until it has a response.
func (s *Server) refuseUnknownMethod(w http.ResponseWriter, r *http.Request) {
	text := fmt.Sprintf("unknown method %.100q, want one such as %s", r.URL.Path, raftleasev1connect.LeaseServiceListProcedure)
	if !strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc") {
		http.Error(w, text, http.StatusNotFound)
		return
	}
	text += "; there is no server reflection, so use the files in proto/raftlease/v1"
	_ = s.errorWriter.Write(w, r, connect.NewError(connect.CodeUnimplemented, errors.New(text))) // fails only if the caller is gone
}

// withDefaultContentType treats a request as JSON if it has no content type, or has the default content type of an HTTP
// client such as "curl -d".
//
// Requests from browsers are excluded. Any web page may send those content types to a node on the
// user's machine without a CORS preflight, and a node on loopback needs no credentials. Browsers
// send Origin with every POST.
func withDefaultContentType(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost && r.URL.Path != linkPath && shouldTreatAsJSON(r.Header) {
			r.Header.Set("Content-Type", "application/json")
		}
		next.ServeHTTP(w, r)
	})
}

// shouldTreatAsJSON reports whether a request is JSON although Connect would not recognize its content type.
func shouldTreatAsJSON(h http.Header) bool {
	given := h.Get("Content-Type")
	switch given {
	case "application/proto", "application/json", "application/json; charset=utf-8":
		return false
	}
	switch kind, _, _ := mime.ParseMediaType(given); { // an invalid type matches no case
	case kind == "application/json":
		return true
	case given == "", kind == "application/x-www-form-urlencoded", kind == "text/plain":
		return h.Get("Origin") == "" && h.Get("Sec-Fetch-Site") == ""
	}
	return false
}
