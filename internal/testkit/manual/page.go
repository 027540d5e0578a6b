// Package manual lets a test follow a procedure of the manual as it is printed. A Page has the code blocks of one
// Markdown file, and a Shell runs them. The page notes which blocks have run, so that a test can fail if it has missed one.
package manual

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// Block is a code block of a page, or commands that a test has made with Typed.
type Block struct {
	Language string // the word after the opening fence
	Text     string // without the indentation of the fence
	InList   bool   // the fence is indented, as in a numbered step

	page    *Page // nil for a block of Typed
	line    int   // of the opening fence, from 1
	heading string
}

// Typed returns a block of commands that are not printed as one, such as those that a page describes in a sentence.
func Typed(format string, args ...any) Block {
	return Block{Language: "bash", Text: fmt.Sprintf(format, args...)}
}

// With returns the block with values in place of its placeholders. oldNew has pairs of a placeholder and its value.
func (b Block) With(oldNew ...string) Block {
	b.Text = strings.NewReplacer(oldNew...).Replace(b.Text)
	return b
}

// Inside returns a block that has b in place of the %s of format. Use it for a block that is the input of a command,
// such as a SQL statement. To run the result counts as running b.
func (b Block) Inside(format string) Block {
	b.Language, b.Text = "bash", fmt.Sprintf(format, strings.TrimSpace(b.Text))
	return b
}

// String returns the block's file and line.
func (b Block) String() string {
	if b.page == nil {
		return "typed"
	}
	return fmt.Sprintf("%s:%d", b.page.name, b.line)
}

// commands returns what the reader types. In a block that also shows output, that follows a prompt.
func (b Block) commands() string {
	if b.Language != "text" && b.Language != "console" {
		return b.Text
	}
	var commands strings.Builder
	continued := false
	for line := range strings.Lines(b.Text) {
		if command, hasPrompt := strings.CutPrefix(line, "$ "); hasPrompt || continued {
			commands.WriteString(command)
			continued = strings.HasSuffix(line, "\\\n")
		}
	}
	return commands.String()
}

// Page is a page of the manual. It is safe for concurrent use.
type Page struct {
	// Blocks lists the page's code blocks from the top, except those of Go, which test/architecture checks.
	Blocks []Block

	name    string
	mu      sync.Mutex
	ranAs   map[int]int    // by line: how many other blocks had run before this one first did
	reasons map[int]string // by line: why the block does not run
}

// Read reads the page at path.
func Read(t testing.TB, path string) *Page {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return parse(filepath.Base(path), string(text))
}

func parse(name, text string) *Page {
	p := &Page{name: name, ranAs: map[int]int{}, reasons: map[int]string{}}
	var open *Block
	var heading, indent string
	for i, line := range strings.Split(text, "\n") {
		before, language, isFence := strings.Cut(line, "```")
		isFence = isFence && strings.TrimSpace(before) == ""
		switch {
		case isFence && open == nil:
			open, indent = &Block{Language: language, InList: before != "", page: p, line: i + 1, heading: heading}, before
		case isFence:
			if open.Language != "go" {
				p.Blocks = append(p.Blocks, *open)
			}
			open = nil
		case open != nil:
			open.Text += strings.TrimPrefix(line, indent) + "\n"
		case strings.HasPrefix(line, "#"):
			heading = strings.TrimLeft(line, "# ")
		}
	}
	return p
}

// Section returns the blocks between a heading and the next one. It ends the test unless there are want of them.
func (p *Page) Section(t testing.TB, heading string, want int) (blocks []Block) {
	t.Helper()
	for _, b := range p.Blocks {
		if b.heading == heading {
			blocks = append(blocks, b)
		}
	}
	if len(blocks) != want {
		t.Fatalf("%s has %d blocks under %q, and the test knows %d", p.name, len(blocks), heading, want)
	}
	return blocks
}

// Skip lists a block of the page as one that the test does not run, with the reason.
func (p *Page) Skip(b Block, reason string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reasons[b.line] = reason
}

func (p *Page) noteRun(b Block) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, ran := p.ranAs[b.line]; !ran {
		p.ranAs[b.line] = len(p.ranAs)
	}
}

// CheckComplete returns an error for each block that has neither run nor been skipped with a reason.
func (p *Page) CheckComplete() (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, b := range p.Blocks {
		if _, ran := p.ranAs[b.line]; !ran && p.reasons[b.line] == "" {
			err = errors.Join(err, fmt.Errorf("%v: the block under %q has not run: run it, or skip it with a reason", b, b.heading))
		}
	}
	return err
}

// CheckOrder returns an error if a block has first run before one that stands above it.
func (p *Page) CheckOrder() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := 0
	for _, b := range p.Blocks {
		if position, ran := p.ranAs[b.line]; ran {
			if position != next {
				return fmt.Errorf("%v: a later block has run before this one", b)
			}
			next++
		}
	}
	return nil
}
