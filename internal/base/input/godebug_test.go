package input

import (
	"strings"
	"testing"
)

func TestCheckGODEBUG(t *testing.T) {
	for _, c := range []struct{ builtIn, environment, want string }{
		{"", "", ""},
		{"", "netdns=cgo,http2client=0", "remove http2client=0 from"},
		{"http2server=0", "", "remove http2server=0 from"},
		{"http2server=0", "http2client=0", "remove http2client=0 and http2server=0 from"},
		{"http2client=0", "http2client=1", ""},
		{"", "http2client=0,http2client=1", ""},
		{"", "xhttp2client=0,http2debug=0", ""},
	} {
		err := checkGODEBUG(c.builtIn, c.environment, []string{"http2client", "http2server"})
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%q and %q: got %v, want %q", c.builtIn, c.environment, err, c.want)
		}
	}
}
