package text

import (
	"strings"
	"testing"
)

func TestFitHelp_KeepsColumnsAndCommands(t *testing.T) {
	expand := strings.NewReplacer("~", "twenty-five-letters-long.").Replace
	got := FitHelp(expand(`~ ~ ~ ~
~

  alone  ~ ~ ~
         ~
  kube   short

Examples:
  ls  -o json
  ls ~ | jq '~ ~'
  ls ~ ~   # ~ ~

Flags:
  -h, --help                       help
      --~ ~   ~ ~
`))
	want := expand(`~ ~ ~
~ ~

  alone  ~ ~
         ~ ~
  kube   short

Examples:
  ls  -o json
  ls ~ | jq \
    '~ ~'
  # ~ ~
  ls ~ ~

Flags:
  -h, --help                      help
      --~ ~
                                  ~
                                  ~
`)
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
