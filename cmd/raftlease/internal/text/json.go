package text

import "encoding/json"

// MergeJSON returns one JSON object with the fields of all objects. For a duplicate key, the last one wins.
func MergeJSON(objects ...any) (json.RawMessage, error) {
	fields := map[string]json.RawMessage{}
	for _, o := range objects {
		encoded, err := json.Marshal(o)
		if err == nil {
			err = json.Unmarshal(encoded, &fields)
		}
		if err != nil {
			return nil, err
		}
	}
	return json.Marshal(fields)
}
