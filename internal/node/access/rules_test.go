package access

import (
	"slices"
	"strings"
	"testing"
)

const sampleRules = `
# client  may   leases
billing   hold  billing invoices   # both
reports   read  billing
reports   hold  reports
*         read  public "with space" "#1"
auditor   read  *
`

func TestRules_Allow(t *testing.T) {
	r, err := Parse(sampleRules)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		client     string
		name       string
		read, hold bool
	}{
		{"billing", "billing", true, true},
		{"billing", "billing/eu/1", true, true},
		{"billing", "billing/", true, true},
		{"billing", "billings", false, false},
		{"billing", "billing-eu", false, false},
		{"billing", "bill", false, false},
		{"billing", "", false, false},
		{"billing", "Billing", false, false},
		{"billing", "invoices", true, true},
		{"billing", "both", false, false},
		{"billing", "public/x", true, false},
		{"billing", "with space/x", true, false},
		{"billing", "with", false, false},
		{"billing", "#1", true, false},
		{"reports", "billing", true, false},
		{"reports", "reports", true, true},
		{"auditor", "anything", true, false},
		{"", "public", true, false},
		{"", "billing", false, false},
		{"*", "billing", false, false},
		{"other", "billing", false, false},
	} {
		if read, hold := r.Allow(c.client, Read, c.name), r.Allow(c.client, Hold, c.name); read != c.read || hold != c.hold {
			t.Errorf("%q may read %q: %v, hold it: %v", c.client, c.name, read, hold)
		}
	}
}

func TestParse_AcceptsFormattingVariants(t *testing.T) {
	want, err := Parse("a hold x \"y z\"\nb read x\n")
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{
		"\ufeffa hold x \"y z\"\r\nb read x\r\n", "a hold x \"y z\"\rb read x\r", "a Hold x\u00a0'y z'\nb READ “x”",
	} {
		if got, err := Parse(text); err != nil || got.String() != want.String() {
			t.Errorf("Parse(%q) = %v, %v, want %v", text, got, err, want)
		}
	}
	if _, err := Parse("a hold x; b read x"); err == nil || !strings.Contains(err.Error(), "one rule per line") {
		t.Errorf("two rules in one line: %v", err)
	}
}

func TestRules_Readable(t *testing.T) {
	r, err := Parse("a hold x/2 x/1\na read x\nb read b x\n* read public")
	if err != nil {
		t.Fatal(err)
	}
	all, err := Parse("a hold x\na read *")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		rules  *Rules
		client string
		want   []string
	}{
		{r, "a", []string{"public", "x"}}, {r, "b", []string{"b", "public", "x"}}, {r, "", []string{"public"}}, {all, "a", []string{""}}, {all, "b", nil},
	} {
		if got := c.rules.Readable(c.client); !slices.Equal(got, c.want) {
			t.Errorf("%q: got %q, want %q", c.client, got, c.want)
		}
	}
}

func TestRules_Explain(t *testing.T) {
	r, err := Parse(sampleRules)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		client string
		right  Right
		name   string
		want   string
	}{
		{"billing", Hold, "invoices/7", `client "billing" may hold "invoices/7": line 3 lets it hold "invoices" and everything below it`},
		{"", Read, "public", `a client without a name may read "public": line 6 lets all clients read "public" and everything below it`},
		{"auditor", Read, "x", `client "auditor" may read "x": line 7 lets it read all leases`},
		{"reports", Hold, "billing", `client "reports" may not hold "billing": line 4 allows only read access`},
		{"billing", Hold, "billings", `client "billing" may not hold "billings": no rule covers this name; lines for this client: 3`},
		{"other", Hold, "billing", `client "other" may not hold "billing": it has no rules of its own, and no rule for all clients covers this name`},
	} {
		if got := r.Explain(c.client, c.right, c.name); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}

func TestParse_RejectsInvalidRules(t *testing.T) {
	for text, want := range map[string]string{
		"billing hold":                       "line 1: want a client",
		"billing raed x":                     `line 1: right is "raed", want read or hold`,
		"Billing hold x":                     `line 1: client is "Billing", want 1 to 40 lower-case`,
		"billing hold billing/*":             `name is "billing/*", want "billing", which covers everything below it`,
		"billing hold billing/":              `want "billing"`,
		`billing hold billing, invoices`:     `"billing," has a comma`,
		`billing hold "x`:                    "unterminated quote",
		`billing hold ""`:                    "1 to 255 bytes",
		`billing hold "billing/eu"*`:         "line 1: unexpected \"*\" after a closing quote", // must not grant all leases
		`billing hold "billing"/eu`:          "quote the whole name",
		strings.Repeat("x\n", 1000):          "line 10: want a client, \"read\" or \"hold\", and lease names; and 990 more lines",
		"a hold x\nb hold\nc holds x\n":      "line 3: right is",
		"a hold x\nb hold\n":                 "line 2: want a client",
		"a hold " + strings.Repeat("x", 256): "1 to 255 bytes",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: got %v, want an error with %q", text, err, want)
		}
	}
}

func TestRules_String(t *testing.T) {
	name := func(text string) string {
		t.Helper()
		r, err := Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		return r.String()
	}
	one := name("a hold x y\nb read z")
	if other := name("# the same\nb read z\na hold y\na hold x"); other != one {
		t.Errorf("the same rules are %s and %s", one, other)
	}
	if other := name("a hold x\nb read z"); other == one {
		t.Error("different rules have the same digest")
	}
}
