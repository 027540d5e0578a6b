package input

import (
	"fmt"
	"os"
	"runtime/debug"
	"strings"
)

// CheckGODEBUG returns an error that names each of the given Go settings that is 0, in the environment or in the program's
// godebug directives. It returns nil if none is.
func CheckGODEBUG(names ...string) error {
	var builtIn string
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "DefaultGODEBUG" {
				builtIn = s.Value
			}
		}
	}
	return checkGODEBUG(builtIn, os.Getenv("GODEBUG"), names)
}

func checkGODEBUG(builtIn, environment string, names []string) error {
	values := map[string]string{}
	for setting := range strings.SplitSeq(builtIn+","+environment, ",") { // the last value counts
		name, value, _ := strings.Cut(setting, "=")
		values[name] = value
	}
	var disabled []string
	for _, name := range names {
		if values[name] == "0" {
			disabled = append(disabled, name+"=0")
		}
	}
	if len(disabled) == 0 {
		return nil
	}
	return fmt.Errorf("remove %s from the variable GODEBUG, or from the program's godebug directives; "+
		"if other traffic must avoid HTTP/2, set Protocols on its http.Transport or http.Server instead", strings.Join(disabled, " and "))
}
