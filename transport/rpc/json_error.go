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
	fields := object(d.ProtoReflect())
	fields["message"] = text
	if len(d.GetFaults()) == 0 {
		delete(fields, "faults")
	}
	return fields
}

// withJSONErrors adds the detail of an error that is answered as JSON in readable form:
// Connect has it as protobuf in base64.
func withJSONErrors(next http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.Header.Get("Content-Type"), "application/json") {
			next(w, r)
			return
		}
		answer := &errorAnswer{ResponseWriter: w}
		next(answer, r)
		if answer.status != 0 {
			status, body := readable(answer.status, answer.body.Bytes(), r.Header.Get("Connect-Protocol-Version") != "")
			w.WriteHeader(status)
			_, _ = w.Write(body) // the caller is gone otherwise
		}
	})
}

// errorAnswer keeps the body of an error back.
type errorAnswer struct {
	http.ResponseWriter
	status int // 0 unless it is an error
	body   bytes.Buffer
}

// Unwrap is for http.ResponseController.
func (a *errorAnswer) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// WriteHeader implements http.ResponseWriter.
func (a *errorAnswer) WriteHeader(status int) {
	if status < http.StatusBadRequest || !strings.HasPrefix(a.Header().Get("Content-Type"), "application/json") {
		a.ResponseWriter.WriteHeader(status)
		return
	}
	a.status = status
	a.Header().Del("Content-Length")
}

// Write implements http.ResponseWriter.
func (a *errorAnswer) Write(b []byte) (int, error) {
	if a.status == 0 {
		return a.ResponseWriter.Write(b)
	}
	return a.body.Write(b)
}

// readable returns the status and the body of an error with its detail. Only clients of Connect
// can read the one in base64.
func readable(status int, body []byte, forConnect bool) (int, []byte) {
	var e struct {
		Code    string            `json:"code"`
		Message string            `json:"message,omitempty"`
		Details []json.RawMessage `json:"details,omitempty"`
		Error   map[string]any    `json:"error,omitempty"`
	}
	if json.Unmarshal(body, &e) != nil {
		return status, body
	}
	d := detailIn(e.Details)
	switch {
	case d == nil && e.Code == connect.CodeInvalidArgument.String(): // what is no JSON does not come to a handler
		d = &pb.ErrorDetail{Code: pb.ErrorCode_ERROR_CODE_INVALID}
	case d == nil:
		return status, body
	case d.Code == pb.ErrorCode_ERROR_CODE_HELD:
		status = http.StatusConflict // as for a lost one; Connect has 400
	}
	if e.Error = ErrorJSON(d, e.Message); !forConnect {
		e.Details = nil
	}
	text, err := json.Marshal(e)
	if err != nil {
		return status, body
	}
	return status, text
}

// detailIn returns the detail in an answer of Connect, or nil.
func detailIn(details []json.RawMessage) *pb.ErrorDetail {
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
