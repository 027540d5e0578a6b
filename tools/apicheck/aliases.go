package main

import (
	"go/types"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
)

// findBreaksBehindAliases returns the incompatible changes of the internal types that the release exposes through
// public aliases. apidiff compares a type from another package only by its name, so it misses a change of that type's
// fields or methods.
func findBreaksBehindAliases(released, current []*types.Package) (breaks []string) {
	exposed := exposedTypes{}
	for _, p := range publicModule(released).Packages {
		for _, name := range p.Scope().Names() {
			if alias, ok := p.Scope().Lookup(name).(*types.TypeName); ok && alias.Exported() && alias.IsAlias() {
				exposed.add(alias.Type())
			}
		}
	}
	for _, old := range released {
		names := exposed[old.Path()]
		if len(names) == 0 {
			continue
		}
		successor := findSuccessor(old, current)
		if successor == nil {
			breaks = append(breaks, "."+strings.TrimPrefix(old.Path(), module)+": no internal package has this name, so its exposed types cannot be compared")
			continue
		}
		for _, change := range apidiff.Changes(old, successor).Changes {
			if !change.Compatible && slices.Contains(names, changedName(change.Message)) {
				breaks = append(breaks, "."+strings.TrimPrefix(old.Path(), module)+"."+change.Message)
			}
		}
	}
	return breaks
}

// findSuccessor returns the package in current that has the path of old, or else an internal one with its name, because
// internal packages may move. It returns nil if there is none.
func findSuccessor(old *types.Package, current []*types.Package) (successor *types.Package) {
	for _, p := range current {
		if p.Path() == old.Path() {
			return p
		}
		if internal(p.Path()) && p.Name() == old.Name() {
			successor = p
		}
	}
	return successor
}

// isOnlyAMove reports whether a message of apidiff describes a type that differs only in the paths of internal packages
// that have moved. No program can name such a path, and findBreaksBehindAliases compares the types themselves. A
// signature that mentions the alias of such a type is printed the same on both sides; any real change is reported for the alias.
func isOnlyAMove(message string, released, current []*types.Package) bool {
	_, change, _ := strings.Cut(message, ": changed from ")
	from, to, ok := strings.Cut(change, " to ")
	for _, old := range released {
		if successor := findSuccessor(old, current); successor != nil && internal(old.Path()) {
			from = strings.ReplaceAll(from, old.Path()+".", successor.Path()+".")
		}
	}
	return ok && from == to
}

// exposedTypes holds the names of internal types, by package path.
type exposedTypes map[string][]string

// add adds the internal types that a program reaches from a value of type t through elements and exported fields. It
// does not follow the signatures of methods, which lead from raftlease.LogStore to the whole storage layer.
func (e exposedTypes) add(t types.Type) {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		pkg, name := t.Obj().Pkg(), t.Obj().Name()
		if pkg != nil && internal(pkg.Path()) && !slices.Contains(e[pkg.Path()], name) {
			e[pkg.Path()] = append(e[pkg.Path()], name)
			e.add(t.Underlying())
		}
	case *types.Struct:
		for field := range t.Fields() {
			if field.Exported() || field.Embedded() {
				e.add(field.Type())
			}
		}
	case *types.Map:
		e.add(t.Key())
		e.add(t.Elem())
	case interface{ Elem() types.Type }: // a pointer, slice, array or channel
		e.add(t.Elem())
	}
}

// changedName returns the package-level name that a message of apidiff is about, such as T for "(*T).M: removed".
func changedName(message string) string {
	message = strings.TrimLeft(message, "(*")
	return message[:strings.IndexAny(message, ".,:)[")]
}
