package jobrecord

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

var fullResult = Result{Failed, "größer", timeAtHour(1), true, timeAtHour(2), 2, "3", "v4", 5, "a", 1 << 52, timeAtHour(3), timeAtHour(4)}

var allResults = results{&Result{Attempt: 1}, &Result{Outcome: Succeeded}, &fullResult, []Result{fullResult, {Outcome: Skipped}}}

func encodeResults(t testing.TB, r results) []byte {
	data, err := Record{Kind: KindCron, Current: r.current, LastSuccess: r.lastSuccess, LastFailure: r.lastFailure, Recent: r.recent}.Encode(nil)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestCutResults_ReadsEveryField(t *testing.T) {
	for _, want := range []results{allResults, {lastSuccess: &fullResult, recent: []Result{fullResult}}} {
		if got, rest := cutResults(encodeResults(t, want)); !reflect.DeepEqual(got, &want) || strings.Contains(string(rest), "attempt") {
			t.Errorf("got %+v and %s, want %+v and no result in the rest", got, rest, want)
		}
	}
}

// Decode accepts the same records as encoding/json alone, with the same result.
func FuzzDecode(f *testing.F) {
	valid := string(encodeResults(f, allResults))
	for _, change := range [][2]string{
		{"", ""}, {"größer", `\"}]`}, {"größer", `\u003c`}, {"größer", "\xff"}, {"größer", "\n"}, {`"times":2`, `"times":02`},
		{`"times":2`, `"times":-2`}, {`"times":2`, `"times":2.5`}, {`"times":2`, `"times":9223372036854775808`}, {`"times":2`, `"new":2`},
		{`Z"`, `+02:00"`}, {`Z"`, `"`}, {`}]`, `,"ended":""}]`}, {`}]`, `},]`}, {`}]`, `},}]`}, {`}]`, `}],"new":1`},
		{`,"recent"`, `,"new":{"a":1,"recent":[{"outcome":"x"}]},"recent"`}, {`}]`, `}],"recent":[]`},
		{`{"attempt"`, `{,"attempt"`}, {`,"error"`, `"error"`}, {`,"current"`, `, "current"`}, {`{"attempt":1}`, `null`},
	} {
		f.Add([]byte(strings.Replace(valid, change[0], change[1], 1)))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var want stored
		isValid := json.Unmarshal(data, &want) == nil && want.Format == Format && want.Kind != ""
		got, err := Decode(data)
		if (err == nil) != (isValid || len(data) == 0) {
			t.Fatalf("%q: error %v, but valid is %t", data, err, isValid)
		}
		if isValid {
			want.complete = got.complete
			if r := want.toRecord(); !reflect.DeepEqual(got, r) {
				t.Errorf("%q: got %+v, want %+v", data, got, r)
			}
		}
	})
}
