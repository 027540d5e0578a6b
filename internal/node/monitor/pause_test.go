package monitor

import (
	"strings"
	"testing"
	"time"
)

// In a script, "P" is a check after a pause of 18 s. The other checks come a second after the last one: "+" judges the other
// members, and "-" does not.
func TestPauseDetector(t *testing.T) {
	for name, script := range map[string]string{
		"no pause":                    "+++",
		"one pause":                   "+P-------++",
		"a pause after the recovery":  "+P-------+P-------+",
		"a pause during the recovery": "+P--P----++",
		"a pause at its end":          "+P-------P+",
		"repeated stalls":             "+P-P-P-P-P+P-P-P-P-P+",
	} {
		now := time.Now()
		d := pauseDetector{checkedAt: now}
		var got strings.Builder
		for _, step := range script {
			before := now
			now = now.Add(memberCheckInterval)
			if step == 'P' {
				now = now.Add(18 * time.Second)
			}
			switch last, wasPaused := d.noteCheck(now); {
			case d.isRecovered():
				got.WriteByte('+')
			case wasPaused && last.Equal(before):
				got.WriteByte('P')
			default:
				got.WriteByte('-')
			}
		}
		if got.String() != script {
			t.Errorf("%s: got %s, want %s", name, &got, script)
		}
	}
}
