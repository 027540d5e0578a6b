package input

import (
	"slices"
	"testing"
)

func TestDecode(t *testing.T) {
	for _, file := range []string{
		"a\né\n", "a\r\né\r\n", "a\ré\r", "\ufeffa\n\ufeffé\n",
		"\xff\xfea\x00\r\x00\n\x00\xe9\x00\n\x00", "\xfe\xff\x00a\x00\n\x00\xe9\x00\n",
	} {
		if got := Decode([]byte(file)); got != "a\né\n" {
			t.Errorf("Decode(%q) = %q", file, got)
		}
	}
}

func TestValue(t *testing.T) {
	for text, want := range map[string]string{
		"a b": "a b", " a\r\n": "a", "\ufeffa\u00a0": "a", `"a b"` + "\r": "a b", `'a'`: "a", "“a”": "a", `""`: "",
		`'"a"'`: `"a"`, `"a" "b"`: `"a" "b"`, `"a`: `"a`, `"`: `"`, "it's": "it's",
	} {
		if got := Value(text); got != want {
			t.Errorf("Value(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestAddresses(t *testing.T) {
	want := []string{"[::1]:1", "b:2"}
	for _, texts := range [][]string{
		{"[::1]:1", "b:2"}, {"[::1]:1", " b:2\r", ""}, {"[::1]:1,b:2"}, {"[::1]:1, b:2,"}, {"[::1]:1 b:2"}, {"[::1]:1;b:2"},
		{"[::1]:1\r\nb:2\r\n"}, {`"[::1]:1,b:2"`}, {`["[::1]:1", "b:2"]`}, {"[[::1]:1 b:2]"}, {"- '[::1]:1'\n- b:2\n"},
		{"# members\n[::1]:1 # first\n\n#c:3\nb:2"}, {"http://[::1]:1/,http://b:2"},
	} {
		if got := Addresses(texts...); !slices.Equal(got, want) {
			t.Errorf("Addresses(%q) = %q", texts, got)
		}
	}
}
