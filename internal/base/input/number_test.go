package input

import "testing"

func TestSize(t *testing.T) {
	for text, want := range map[string]string{
		"16777216": "16777216", "16MiB": "16777216", "16 mi": "16777216", `"16MB"`: "16000000", "1.5GB": "1500000000",
		".5k": "500", "2.KiB": "2048", "1.1Ki": "1126", "512 B": "512", "1TiB": "1099511627776", "1P": "1000000000000000",
		"7EiB": "8070450532247928832", "1e6": "1000000",
		"8EiB": "", "1,5MB": "", "1.5": "", "-1MB": "", "MB": "", "1iB": "", "1 megabit": "", "": "",
	} {
		got, err := Size(text)
		if got != want || (err != nil) != (want == "") {
			t.Errorf("Size(%q) = %q, %v, want %q", text, got, err, want)
		}
	}
}
