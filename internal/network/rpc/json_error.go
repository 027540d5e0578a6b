package rpc

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	pb "github.com/raftlease/raftlease/transport/rpc/raftleasev1"
)

// ErrorJSON returns the "error" object of the HTTP API: the fields of d as MarshalJSON encodes them,
// and text as "message".
func ErrorJSON(d *pb.ErrorDetail, text string) map[string]any {
	fields := jsonObject(d.ProtoReflect())
	fields["message"] = text
	if len(d.GetFaults()) == 0 {
		delete(fields, "faults")
	}
	return fields
}

// withJSONErrors adds a readable form of the error detail to JSON error responses. Connect sends the detail only as
// protobuf in base64.
func withJSONErrors(next http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.Header.Get("Content-Type"), "application/json") {
			next(w, r)
			return
		}
		buffer := &errorBuffer{ResponseWriter: w}
		next(buffer, r)
		if buffer.status != 0 {
			status, body := rewriteError(buffer.status, buffer.body.Bytes(), r.Header.Get("Connect-Protocol-Version") != "")
			w.WriteHeader(status)
			_, _ = w.Write(body) // fails only if the caller is gone
		}
	})
}

// errorBuffer is a ResponseWriter that holds back a JSON error response.
type errorBuffer struct {
	http.ResponseWriter
	status int // 0 unless the response is an error
	body   bytes.Buffer
}

// Unwrap is for http.ResponseController.
func (a *errorBuffer) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// WriteHeader implements http.ResponseWriter.
func (a *errorBuffer) WriteHeader(status int) {
	if status < http.StatusBadRequest || !strings.HasPrefix(a.Header().Get("Content-Type"), "application/json") {
		a.ResponseWriter.WriteHeader(status)
		return
	}
	a.status = status
	a.Header().Del("Content-Length")
}

// Write implements http.ResponseWriter.
func (a *errorBuffer) Write(b []byte) (int, error) {
	if a.status == 0 {
		return a.ResponseWriter.Write(b)
	}
	return a.body.Write(b)
}

// rewriteError adds a readable error detail to the body of an error response, and returns the new status and body. It
// keeps the base64 form of the detail only for Connect clients, because other clients cannot read it.
func rewriteError(status int, body []byte, forConnect bool) (int, []byte) {
	var e struct {
		Code    string            `json:"code"`
		Message string            `json:"message,omitempty"`
		Details []json.RawMessage `json:"details,omitempty"`
		Error   map[string]any    `json:"error,omitempty"`
	}
	if json.Unmarshal(body, &e) != nil {
		return status, body
	}
	d := decodeDetail(e.Details)
	switch {
	case d == nil && e.Code == connect.CodeInvalidArgument.String(): // malformed JSON never reaches a handler
		d = &pb.ErrorDetail{Code: pb.ErrorCode_ERROR_CODE_INVALID}
	case d == nil:
		return status, body
	case d.Code == pb.ErrorCode_ERROR_CODE_HELD:
		status = http.StatusConflict // the same status as for a lost lease; Connect would send 400
	}
	e.Error = ErrorJSON(d, e.Message)
	if !forConnect {
		e.Details = nil
	}
	text, err := json.Marshal(e)
	if err != nil {
		return status, body
	}
	return status, text
}

// decodeDetail returns the ErrorDetail among the details of a Connect error, or nil.
func decodeDetail(details []json.RawMessage) *pb.ErrorDetail {
	var detail struct{ Value string }
	if len(details) == 0 || json.Unmarshal(details[0], &detail) != nil {
		return nil
	}
	binary, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(detail.Value, "="))
	d := &pb.ErrorDetail{}
	if err != nil || proto.Unmarshal(binary, d) != nil {
		return nil
	}
	return d
}
