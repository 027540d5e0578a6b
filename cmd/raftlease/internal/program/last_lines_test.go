package program

import (
	"strings"
	"testing"
)

func TestLastLines(t *testing.T) {
	for _, c := range []struct {
		text  string
		isCut bool
		want  string
	}{
		{"", false, ""},
		{"a\n\n  b \r\n \n", false, "a\nb"},
		{"first line\nsecond\nthird\n", false, "…\nsecond\nthird"},
		{"10%\r 50 of 100\rdisk full", false, "…\ndisk full"},
		{"a\nthe last line stays whole\n", false, "…\nthe last line stays whole"},
		{"er:password@db/shop is down", true, "is down"},
		{"er:password@db/shop", true, ""},
		{"otter canyon' save\ndisk full", true, "disk full"},
		{"otter canyon' was refused by db2", true, "refused by db2"},
		{"\x1b[1;31mdisk\x1b(B\x1b[m\nfull\x1b[K\n\x1b[?25h", false, "disk\nfull"},
		{"a\xff\xfeb", false, "a\uFFFDb"},
		{"a\n  at b", false, "a\nat b"},
		{"job.js:2\nError: no such order\n    at a (job.js:2:9)\n    at job.js:3:1\n", false, "…\nError: no such order\n… at job.js:2"},
		{"failed\n\tat J.a(J.java:3)\nCaused by: no such order\n\tat J.b(J.java:4)\n\t... 7 more\n", false, "…\nCaused by: no such order\n… at J.java:4"},
		{"panic: no such order\n\ngoroutine 1 [running]:\nmain.a(...)\n\t/src/a.go:7\nmain.main()\n\t/src/a.go:3 +0x25\n", false, "panic: no such order\n… at a.go:7"},
		{"importing\nno id\n\ta:a.go:7\n", false, "…\nno id\na:a.go:7"},
		{"panic: no id\nmain.(*T).a(0x1, 0x2)\n\ta.go:7\ncreated by main.b in goroutine 1\n\tb.go:3\n", false, "panic: no id\n… at a.go:7"},
		{"bad settings:\n  at least one is required\n", false, "…\nat least one is required"},
		{"imported\ngoroutine 3 has failed\n", false, "…\ngoroutine 3 has failed"},
		{"Traceback:\n  File \"job.py\", line 3\n    a()\nKeyError: 'order'\n", false, "…\nKeyError: 'order'"},
	} {
		if got := lastLines(c.text, c.isCut, 16); got != c.want {
			t.Errorf("%q: got %q, want %q", c.text, got, c.want)
		}
	}
}

func TestLastLines_KeepsTheCauseAndNoSecret(t *testing.T) {
	const size = 392
	t.Setenv("DB_PASSWORD", "mellow SECRET canyon")
	properties := strings.Repeat("    header: 'some value',\n", 100)
	for name, c := range map[string]struct{ text, want string }{
		"properties": {
			"Error: status 403\n    at get (/srv/job.js:2:9) {\n  code: 'E403',\n" + properties + "}\n\nNode.js v26.1.0\n",
			"Error: status 403\n… at job.js:2\ncode: 'E403',",
		},
		"a cause after properties": {
			"Error: sync\n    at /srv/job.js:2:9 {\n" + properties + "  [cause]: Error: refused\n      at dial (/srv/db.js:7:1) {\n" + properties + "  }\n}\n",
			"[cause]: Error: refused\n… at db.js:7",
		},
		"a frame of Java's library": {
			"bad number\n" + strings.Repeat("\tat java.base/java.lang.Integer.parseInt(Integer.java:652)\n", 9) + "\tat Job.main(Job.java:4)\n",
			"bad number\n… at Job.java:4",
		},
		"an indented message":          {"ValueError: row 17 is bad\n" + properties, "ValueError: row 17 is bad\n…\nheader"},
		"a key in a line that is lost": {"password: Some(\n\"SECRET\",\n" + strings.Repeat("x", size-12) + "\n", "xxx"},
		"a value at the cut":           {"mellow SECRET canyon " + strings.Repeat("x ", (maxSearched-16)/2), "x x"},
	} {
		if got := lastLines(c.text, false, size); !strings.Contains(got, c.want) || strings.Contains(got, "SECRET") {
			t.Errorf("%s: got %q, want %q in it, and no secret", name, got, c.want)
		}
	}
}
