package architecture

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const (
	repoPath = "github.com/raftlease/raftlease"
	repoURL  = "https://" + repoPath
)

// A site holds the package pages of a repository, and parses each when it is first needed.
type site struct {
	t       testing.TB
	fset    *token.FileSet
	sources map[string]map[string]string // by directory and file
	pages   map[string]*packagePage      // by directory
}

// A packagePage has what go/doc shows of a package: its exported declarations and their comments.
type packagePage struct {
	*doc.Package
	overview token.Pos
	imports  map[string]string // import paths by local name
	types    map[string]*ast.TypeSpec
	methods  map[string][]string // by the name of the receiver's type
}

// newSite takes Go files by their path in the repository.
func newSite(t testing.TB, sources map[string]string) *site {
	s := &site{t: t, fset: token.NewFileSet(), sources: map[string]map[string]string{}, pages: map[string]*packagePage{}}
	for file, source := range sources {
		if strings.HasSuffix(file, "_test.go") || strings.Contains(file, "testdata/") {
			continue
		}
		dir := path.Dir(file)
		if s.sources[dir] == nil {
			s.sources[dir] = map[string]string{}
		}
		s.sources[dir][file] = source
	}
	return s
}

// page returns the page of the package in dir, or nil if there is no such package.
func (s *site) page(dir string) *packagePage {
	if s.pages[dir] != nil || s.sources[dir] == nil {
		return s.pages[dir]
	}
	p := &packagePage{imports: map[string]string{}, types: map[string]*ast.TypeSpec{}, methods: map[string][]string{}}
	var shown []*ast.File
	for _, name := range slices.Sorted(maps.Keys(s.sources[dir])) {
		p.index(s.parse(dir, name))
		file := s.parse(dir, name) // a second copy, because go/doc removes what is not exported
		if file.Doc != nil {
			p.overview = file.Doc.Pos()
		}
		shown = append(shown, file)
	}
	var err error
	if p.Package, err = doc.NewFromFiles(s.fset, shown, path.Join(repoPath, dir)); err != nil {
		s.t.Fatal(err)
	}
	s.pages[dir] = p
	return p
}

func (s *site) parse(dir, name string) *ast.File {
	file, err := parser.ParseFile(s.fset, name, s.sources[dir][name], parser.ParseComments)
	if err != nil {
		s.t.Fatal(err)
	}
	return file
}

// index records the imports, types and methods of file.
func (p *packagePage) index(file *ast.File) {
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.ImportSpec:
			importPath, _ := strconv.Unquote(n.Path.Value)
			if n.Name != nil {
				p.imports[n.Name.Name] = importPath
			} else {
				p.imports[path.Base(importPath)] = importPath
			}
		case *ast.TypeSpec:
			p.types[n.Name.Name] = n
		case *ast.FuncDecl:
			if n.Recv != nil {
				_, receiver := splitTypeName(n.Recv.List[0].Type)
				p.methods[receiver] = append(p.methods[receiver], n.Name.Name)
			}
			return false
		}
		return true
	})
}

// pageAt returns the page for an import path, or nil. It also reports whether the path is in the repository.
func (s *site) pageAt(importPath string) (p *packagePage, inRepo bool) {
	dir, inRepo := strings.CutPrefix(importPath+"/", repoPath+"/")
	if !inRepo {
		return nil, false
	}
	return s.page(path.Clean(dir)), true
}

// members returns the exported fields and methods of a type of p, including those of the repository's types that it embeds.
func (s *site) members(p *packagePage, typeName string) []string {
	if p == nil || p.types[typeName] == nil {
		return nil
	}
	names := slices.Clone(p.methods[typeName])
	inherit := func(from ast.Expr) {
		qualifier, name := splitTypeName(from)
		owner := p
		if qualifier != "" {
			owner, _ = s.pageAt(p.imports[qualifier])
		}
		names = append(names, s.members(owner, name)...)
	}
	var fields []*ast.Field
	switch spec := p.types[typeName]; typ := spec.Type.(type) {
	case *ast.StructType:
		fields = typ.Fields.List
	case *ast.InterfaceType:
		fields = typ.Methods.List
	default:
		if spec.Assign.IsValid() {
			inherit(typ)
		}
	}
	for _, field := range fields {
		for _, name := range field.Names {
			names = append(names, name.Name)
		}
		if len(field.Names) == 0 {
			_, embedded := splitTypeName(field.Type)
			names = append(names, embedded)
			inherit(field.Type)
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return !token.IsExported(name) })
}

// splitTypeName returns the parts of a type such as *pkg.Name[T]. Both are empty for a type without a name.
func splitTypeName(typ ast.Expr) (qualifier, name string) {
	switch typ := typ.(type) {
	case *ast.Ident:
		return "", typ.Name
	case *ast.SelectorExpr:
		_, qualifier = splitTypeName(typ.X)
		return qualifier, typ.Sel.Name
	case *ast.StarExpr:
		return splitTypeName(typ.X)
	case *ast.IndexExpr:
		return splitTypeName(typ.X)
	case *ast.IndexListExpr:
		return splitTypeName(typ.X)
	}
	return "", ""
}

// An entry is one declaration on a page, with the comment above it.
type entry struct {
	names   []string
	comment string
	decl    ast.Node
}

func (p *packagePage) entries() (all []entry) {
	values, funcs := slices.Concat(p.Consts, p.Vars), slices.Clone(p.Funcs)
	for _, t := range p.Types {
		all = append(all, entry{[]string{t.Name}, t.Doc, t.Decl})
		values, funcs = slices.Concat(values, t.Consts, t.Vars), slices.Concat(funcs, t.Funcs, t.Methods)
	}
	for _, v := range values {
		all = append(all, entry{v.Names, v.Doc, v.Decl})
	}
	for _, f := range funcs {
		if f.Recv == "" {
			all = append(all, entry{[]string{f.Name}, f.Doc, f.Decl.Type})
		} else {
			all = append(all, entry{nil, f.Doc, f.Decl.Type})
		}
	}
	return all
}
