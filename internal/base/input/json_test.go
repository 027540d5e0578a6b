package input

import (
	"strings"
	"testing"
)

func TestDecodeJSON(t *testing.T) {
	for body, wantErr := range map[string]string{
		`"\ud83d\ude00"`: "", `"\uD83D\uDE00\u00e9"`: "", `"😀"`: "", `"\ufffd"`: "", `"C:\\ud83d"`: "", `"\`: "", `"\ud8`: "",
		"\xff\xfe\x3d\xd8\x00\xde": "", // a whole pair in UTF-16

		`"w\ud83d"`: `\ud83d, which is half`, `"\ude00"`: `\ude00, which`, `"\ude00\ud83d"`: "half", `"\ud83d\ud83d\ude00"`: "half",
		`"\ud83d\u0041"`: "half", `"\ud83d\\ude00"`: "half", `"\\\ud83d"`: "half", `["\ud83d","\ude00"]`: "half", `"\ud83d`: "half",
		"\xff\xfe\x3d\xd8\x22\x00": "half", "\xfe\xff\xd8\x3d": "half",
		"\"caf\xe9\"": "UTF-8", "\"\xed\xa0\xbd\"": "UTF-8",
	} {
		_, err := DecodeJSON([]byte(body))
		if (err == nil) != (wantErr == "") || (err != nil && !strings.Contains(err.Error(), wantErr)) {
			t.Errorf("%q: got %v, want %q", body, err, wantErr)
		}
	}
}
