package architecture

import (
	"fmt"
	"go/ast"
	"go/doc/comment"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var (
	citedNumber = regexp.MustCompile(`\bG\d+\b|\b[Rr]ules? \d+\b`)
	citedFile   = regexp.MustCompile(`\b(?:docs|deploy|proto|spec|examples|internal|test|tools)/[\w./-]*\w|\b[\w-]+\.(?:go|md|proto)\b`)
	// unresolvedLink matches brackets that go/doc has left as text, but not an index such as a[i].
	unresolvedLink = regexp.MustCompile(`(?:^|[\s(])(\[\*?[A-Za-z][\w ./-]*\])`)
	repoLink       = regexp.MustCompile(`^` + regexp.QuoteMeta(repoURL) + `/(?:blob|tree)/main/([^#]*)(?:#(.*))?$`)
)

// A pageCheck collects the problems of one page.
type pageCheck struct {
	site     *site
	page     *packagePage
	comments map[token.Pos]string
	problems []string
}

// checkPage returns what a reader of the page of the package in dir cannot see or follow.
func (s *site) checkPage(dir string) []string {
	p := s.page(dir)
	c := &pageCheck{site: s, page: p, comments: map[token.Pos]string{p.overview: p.Doc}}
	for _, e := range p.entries() {
		c.comments[e.decl.Pos()] += e.comment
		ast.Inspect(e.decl, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.CommentGroup: // of a field, or of a constant in a group
				c.comments[n.Pos()] = n.Text()
			case *ast.TypeSpec:
				c.checkAlias(n, e.comment)
			case *ast.GenDecl:
				c.checkConstants(n)
			}
			return true
		})
	}
	for pos, text := range c.comments {
		c.checkBlocks(pos, p.Parser().Parse(text).Content)
	}
	slices.Sort(c.problems)
	return c.problems
}

func (c *pageCheck) report(pos token.Pos, format string, args ...any) {
	c.problems = append(c.problems, fmt.Sprintf("%s: %s", c.site.fset.Position(pos), fmt.Sprintf(format, args...)))
}

// checkConstants requires values that the reader can look up. A page shows the expression, not its result.
func (c *pageCheck) checkConstants(decl *ast.GenDecl) {
	if decl.Tok != token.CONST {
		return
	}
	for _, spec := range decl.Specs {
		ast.Inspect(spec, func(n ast.Node) bool {
			if selector, ok := n.(*ast.SelectorExpr); ok {
				if qualifier, name := splitTypeName(selector); isInternalPath(c.page.imports[qualifier]) {
					c.report(n.Pos(), "%s has the internal value %s.%s; write the value out", spec.(*ast.ValueSpec).Names[0], qualifier, name)
				}
			}
			return true
		})
	}
}

// checkAlias requires the comment of an alias to name the members of an internal type, which the page does not show.
func (c *pageCheck) checkAlias(spec *ast.TypeSpec, text string) {
	if qualifier, _ := splitTypeName(spec.Type); !spec.Assign.IsValid() || !isInternalPath(c.page.imports[qualifier]) {
		return
	}
	for _, member := range c.site.members(c.page, spec.Name.Name) {
		if !regexp.MustCompile(`\b` + member + `\b`).MatchString(text) {
			c.report(spec.Pos(), "the comment of the alias %s omits %s", spec.Name, member)
		}
	}
}

func (c *pageCheck) checkBlocks(pos token.Pos, blocks []comment.Block) {
	for _, block := range blocks {
		switch block := block.(type) {
		case *comment.Heading:
			c.checkText(pos, block.Text)
		case *comment.Paragraph:
			c.checkText(pos, block.Text)
		case *comment.List:
			for _, item := range block.Items {
				c.checkBlocks(pos, item.Content)
			}
		case *comment.Code:
			for line := range strings.Lines(block.Text) {
				_, remark, _ := strings.Cut(line, "// ")
				c.checkWords(pos, remark)
			}
		}
	}
}

func (c *pageCheck) checkText(pos token.Pos, text []comment.Text) {
	for _, part := range text {
		switch part := part.(type) {
		case comment.Plain:
			c.checkWords(pos, strings.ReplaceAll(string(part), "\n", " "))
		case *comment.Link:
			c.checkURL(pos, part.URL)
		case *comment.DocLink:
			if !c.targetExists(part) {
				c.report(pos, "broken link %v", part.Text)
			}
		}
	}
}

func (c *pageCheck) checkWords(pos token.Pos, words string) {
	for _, number := range citedNumber.FindAllString(words, -1) {
		if !c.defines(number) {
			c.report(pos, "the comment cites %s; say what it means", number)
		}
	}
	for _, file := range citedFile.FindAllString(words, -1) {
		c.report(pos, "the comment names the file %s; link to it under %s/blob/main", file, repoURL)
	}
	for _, m := range unresolvedLink.FindAllStringSubmatch(words, -1) {
		c.report(pos, "broken link %s", m[1])
	}
}

// defines reports whether a list on the page explains a number, as that of leasetest does for the numbers in its output.
func (c *pageCheck) defines(number string) bool {
	for _, text := range c.comments {
		if strings.Contains(text, "  - "+number+", ") {
			return true
		}
	}
	return false
}

// targetExists checks a link into the repository. go/doc makes a link of any name in another package, even a wrong one.
func (c *pageCheck) targetExists(link *comment.DocLink) bool {
	target, inRepo := c.page, true
	if link.ImportPath != "" {
		target, inRepo = c.site.pageAt(link.ImportPath)
	}
	switch {
	case target == nil:
		return !inRepo
	case link.Name == "":
		return true
	case link.Recv != "":
		return slices.Contains(c.site.members(target, link.Recv), link.Name)
	}
	return slices.ContainsFunc(target.entries(), func(e entry) bool { return slices.Contains(e.names, link.Name) })
}

func (c *pageCheck) checkURL(pos token.Pos, url string) {
	m := repoLink.FindStringSubmatch(url)
	if m == nil {
		return
	}
	file, anchor := m[1], m[2]
	page, _ := os.ReadFile(filepath.Join(repoRoot, file)) // a directory has no headings
	if !exists(repoRoot, file) {
		c.report(pos, "the comment links to %s, which does not exist", file)
	} else if anchor != "" && !slices.Contains(anchors(string(page)), anchor) {
		c.report(pos, "the comment links to %s#%s, and that page has no such heading", file, anchor)
	}
}
