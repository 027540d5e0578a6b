package input

import "testing"

func TestSize(t *testing.T) {
	for text, want := range map[string]string{
		"16777216": "16777216", "16MiB": "16777216", "16 mi": "16777216", `"16MB"`: "16000000", "1.5GB": "1500000000",
		".5k": "500", "2.KiB": "2048", "1.1Ki": "1126", "512 B": "512", "1TiB": "1099511627776", "1P": "1000000000000000",
		"7EiB": "8070450532247928832", "1e6": "1000000",
		"8EiB": "", "1,5MB": "", "0,500": "", "1.5": "", "-1MB": "", "MB": "", "1iB": "", "1 megabit": "", "": "",
	} {
		got, err := Size(text)
		if got != want || (err != nil) != (want == "") {
			t.Errorf("Size(%q) = %q, %v, want %q", text, got, err, want)
		}
	}
}

func TestInteger_Separators(t *testing.T) {
	for text, want := range map[string]string{
		"1,500": "1500", "-1,000,000": "-1000000", "1 000 000": "1000000", "100_000": "100000", "0_500": "500", "0_10": "10", "010": "10",
		"0,500": "", "-0,500": "", "00,500": "", "012,345": "", "0 500": "", "1 000,500": "", "1_000,500": "", "1,5": "", "1 5": "",
	} {
		got, err := Integer(text)
		if got != want || (err != nil) != (want == "") {
			t.Errorf("Integer(%q) = %q, %v, want %q", text, got, err, want)
		}
	}
}
