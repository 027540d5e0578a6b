package fence

import (
	"bytes"
	"encoding/json"
	"fmt"
)

// decodeFirstFormat opens the marks files that the first release (91b0821) has written, which have one JSON object per
// line. OpenFile rewrites such a file in the current format. The result is nil for text in another format. A last line
// that a crash has cut short was never acknowledged, and is dropped.
func decodeFirstFormat(text []byte) (map[string]uint64, error) {
	if !bytes.HasPrefix(text, []byte(`{"name":"`)) { // the current format never starts like this, because its values are numbers
		return nil, nil
	}
	marks := map[string]uint64{}
	lines := bytes.Split(text, []byte("\n"))
	for i, line := range lines {
		var mark struct {
			Name  string `json:"name"`
			Token uint64 `json:"token"`
		}
		err := json.Unmarshal(line, &mark)
		if err != nil && (i == len(lines)-1 || len(bytes.TrimSpace(line)) == 0) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
		marks[mark.Name] = max(marks[mark.Name], mark.Token)
	}
	return marks, nil
}
