package state_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// The packages that package state may import, and the identifiers that it may use from package time. None of them
// depends on the clock, randomness, the host, or tables that differ between Go versions.
var (
	allowedImports = []string{
		"bufio", "bytes", "cmp", "crypto/sha256", "encoding/binary", "errors", "fmt", "hash", "io", "iter",
		"slices", "strconv", "strings", "sync", "time", "unicode/utf8",
		"github.com/google/btree",
	}
	allowedTimeNames = []string{"Duration", "Millisecond", "Hour"}
)

func TestSource_UsesNoClockRandomnessOrMaps(t *testing.T) {
	names, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	fset, files := token.NewFileSet(), 0
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(fset, name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		files++
		for _, i := range f.Imports {
			if path, _ := strconv.Unquote(i.Path.Value); !slices.Contains(allowedImports, path) {
				t.Errorf("%s: import of %s", fset.Position(i.Pos()), path)
			}
		}
		ast.Inspect(f, func(n ast.Node) bool {
			if why := describeNondeterminism(n); why != "" {
				t.Errorf("%s: %s", fset.Position(n.Pos()), why)
			}
			return true
		})
	}
	if files < 5 {
		t.Fatalf("only %d files were read", files)
	}
}

func describeNondeterminism(n ast.Node) string {
	switch n := n.(type) {
	case *ast.MapType:
		return "a map, whose order differs between runs"
	case *ast.GoStmt, *ast.SelectStmt:
		return "a choice of the scheduler"
	case *ast.SelectorExpr:
		if pkg, ok := n.X.(*ast.Ident); ok && pkg.Name == "time" && !slices.Contains(allowedTimeNames, n.Sel.Name) {
			return "time." + n.Sel.Name
		}
	}
	return ""
}
