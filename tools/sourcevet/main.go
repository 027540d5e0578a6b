// Command sourcevet type-checks packages and their tests, and runs the analyzers of go vet on them. Unlike go vet, it
// reads the dependencies from source and compiles nothing. That is several times faster for a configuration that is
// never built, such as another operating system.
//
//	GOOS=windows sourcevet ./...
package main

import (
	"golang.org/x/tools/go/analysis/multichecker"
	"golang.org/x/tools/go/analysis/suite/vet"
)

func main() { multichecker.Main(vet.Suite...) }
