package rpc

import (
	"encoding/base64"
	"encoding/json"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"
)

// jsonCodec is the JSON encoding of the HTTP API; see MarshalJSON. It also accepts requests in protobuf's standard
// mapping, which writes tokens as strings and durations as text.
type jsonCodec struct{ name string }

// Name implements connect.Codec.
func (c jsonCodec) Name() string { return c.name }

// Marshal implements connect.Codec.
func (c jsonCodec) Marshal(m any) ([]byte, error) { return MarshalJSON(m.(proto.Message)) }

// MarshalJSON encodes m as the HTTP API does. Fields have their schema names in camelCase. Integers are
// JSON numbers, durations are whole milliseconds rounded down, enum values are lower case without their
// prefix, and bytes are base64. Fields with a zero value are omitted, except lists. The fields of a
// nested lease are inlined, so a token is always at the top level.
func MarshalJSON(m proto.Message) ([]byte, error) { return json.Marshal(jsonObject(m.ProtoReflect())) }

func jsonObject(m protoreflect.Message) map[string]any {
	fields := map[string]any{}
	if lease := m.Descriptor().Fields().ByName("lease"); lease != nil && m.Has(lease) {
		fields = jsonObject(m.Get(lease).Message())
	}
	for i := range m.Descriptor().Fields().Len() {
		f := m.Descriptor().Fields().Get(i)
		switch {
		case f.Name() == "lease":
		case f.IsList():
			list := make([]any, m.Get(f).List().Len())
			for i := range list {
				list[i] = jsonValue(f, m.Get(f).List().Get(i))
			}
			fields[f.JSONName()] = list
		case m.Has(f):
			fields[f.JSONName()] = jsonValue(f, m.Get(f))
		}
	}
	return fields
}

// jsonValue converts one value of the field f for encoding/json.
func jsonValue(f protoreflect.FieldDescriptor, v protoreflect.Value) any {
	switch f.Kind() {
	case protoreflect.MessageKind:
		if d, ok := v.Message().Interface().(*durationpb.Duration); ok {
			return d.AsDuration().Milliseconds()
		}
		return jsonObject(v.Message())
	case protoreflect.EnumKind:
		known := f.Enum().Values().ByNumber(v.Enum())
		if known == nil { // the value was added in a later version
			return v.Enum()
		}
		return strings.ToLower(strings.TrimPrefix(string(known.Name()), enumPrefix(f)))
	case protoreflect.BytesKind:
		return base64.StdEncoding.EncodeToString(v.Bytes())
	}
	return v.Interface()
}

// enumPrefix returns the common prefix of the values of f's enum, such as ERROR_CODE_.
func enumPrefix(f protoreflect.FieldDescriptor) string {
	return strings.TrimSuffix(string(f.Enum().Values().Get(0).Name()), "UNSPECIFIED")
}

// maxJSONDepth exceeds the nesting depth of every message. The decoder recurses at each level, so thousands of
// levels would take megabytes of stack.
const maxJSONDepth = 16
