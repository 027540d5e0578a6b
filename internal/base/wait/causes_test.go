package wait

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestCauses_ShouldReport(t *testing.T) {
	for name, c := range map[string]struct {
		text func(second int) string
		want []int // the seconds of the reports within three hours
	}{
		"one cause":                {func(int) string { return "connection refused" }, []int{0}},
		"a new port each time":     {func(s int) string { return fmt.Sprint("reset on port ", 9990+s) }, []int{0}},
		"another member each time": {func(s int) string { return fmt.Sprintf(`member "node-%c:7400": refused`, 'a'+s%7) }, []int{0}},
		"two causes in turn":       {func(s int) string { return fmt.Sprint("timeout: ", s%7 == 0) }, []int{0, 30}},
		"a new cause in the pause": {func(s int) string { return fmt.Sprint("table is missing: ", s >= 5) }, []int{0, 30}},
		"a late new cause":         {func(s int) string { return fmt.Sprint("table is missing: ", s >= 7000) }, []int{0, 7000}},
		"a new text each time":     {func(s int) string { return strings.Repeat("x", s) }, []int{0, 30, 90, 210, 450, 930, 1890, 3810, 7650}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var causes Causes
			var got []int
			for second := range 3 * 60 * 60 {
				if causes.ShouldReport(errors.New(c.text(second))) {
					got = append(got, second)
				}
				time.Sleep(time.Second)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("%s: reports at %v, want %v", name, got, c.want)
			}
		})
	}
}
