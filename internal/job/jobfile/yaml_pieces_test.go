// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"
	"github.com/google/go-cmp/cmp"
)

// treePrinter writes a line for each node of the library's tree.
type treePrinter struct {
	out   *strings.Builder
	depth int
}

func (p treePrinter) Visit(n ast.Node) ast.Visitor {
	if n != nil {
		t := n.GetToken()
		fmt.Fprintf(p.out, "%*s%T %q %d:%d\n", p.depth, "", n, t.Value, t.Position.Line, t.Position.Column)
	}
	return treePrinter{p.out, p.depth + 1}
}

// printParsed returns the tree that a function makes of the text, or its error.
func printParsed(text string, parse func(token.Tokens) (*ast.File, error)) (printed string) {
	defer func() {
		if recover() != nil {
			printed = "panic"
		}
	}()
	src := newSource("job.yaml", text)
	toks, _ := tokenize(src, text)
	toks = joinColons(toks)
	file, err := parse(toks)
	if err != nil {
		return syntaxError(src, toks, err).String()
	}
	var out strings.Builder
	for _, doc := range file.Docs {
		ast.Walk(treePrinter{out: &out}, doc.Body)
	}
	return out.String()
}

// FuzzParseInPieces: even with the smallest pieces, the tree or the error is that of the library.
func FuzzParseInPieces(f *testing.F) {
	files, err := filepath.Glob("testdata/*/*.yaml")
	if len(files) == 0 {
		f.Fatal("no job files: ", err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(string(text))
	}
	f.Add("a:\nb: &x\nc:\n- 1\n-\n- - k: 1\n    l:\n    m: *x\n  - 2\n  - 3\n- |\n  text\n# note\n&y d: !!str 1\n<<: {e, f: , g: [1, h: 2, 3,], i}\nj:")
	f.Add("a:\n-\nb: 1\nc: 2\nd: 3\n---\ne: [1, 2,, 3]")
	f.Fuzz(func(t *testing.T, text string) {
		inPieces := printParsed(text, func(toks token.Tokens) (*ast.File, error) { return parseInPieces(toks, 1) })
		if diff := cmp.Diff(printParsed(text, parseTokens), inPieces); diff != "" {
			t.Errorf("%q (-whole +in pieces):\n%s", text, diff)
		}
	})
}

// longFiles have one long mapping or list. # stands for the number of an entry.
var longFiles = []struct{ name, head, entry, tail, refusal string }{
	{"steps", "steps:\n", "  s#:\n    run: echo #\n", "", "steps; the maximum is 1000"},
	{"steps in braces", "steps:\n", "  s#: {run: x, after: s0}\n", "", "steps; the maximum is 1000"},
	{"steps in JSON", `{"steps": {`, `"s#": {"run": "true"}, `, `"last": {}}}`, "steps; the maximum is 1000"},
	{"empty steps", "steps:\n", "  s#:\n", "", "steps; the maximum is 1000"},
	{"merged steps", "steps:\n  a: &a {}\n", "  s#:\n    <<: *a\n", "", "steps; the maximum is 1000"},
	{"list of steps", "steps:\n", "- s#:\n", "", "must be a mapping"},
	{"syntax error", "run: x\nenv:\n", "  V#: a\n", "name: [a\n", "is not closed"},
	{"unknown keys", "run: x\n", "key#: 1\n", "", "unknown key"},
	{"unknown keys in JSON", "{", `"key#": 1, `, `"run": "x"}`, "unknown key"},
	{"duplicate keys in JSON", "{", `"run": "#", `, `"run": "x"}`, "duplicate key"},
	{"inputs of jobs", "run: x\ninputs:\n", "- {job: j#, files: [a]}\n", "", "at most 64 jobs"},
	{"wrong placeholders", "array: 2\nrun: |\n", "  echo {a#}\n", "", "{a0} is not defined"},
	{"env", "run: x\nenv:\n", "  V#: a\n", "", ""},
	{"points", "run: x {a}\nsweep:\n  sampler: list\n  points:\n", "  - a: #\n", "", ""},
}

func repeatEntry(head, entry, tail string, n int) []byte {
	text := []byte(head)
	for i := range n {
		text = append(text, strings.ReplaceAll(entry, "#", fmt.Sprint(i))...)
	}
	return append(text, tail...)
}

// TestLongFilesCostLinearly counts allocated bytes, which unlike time do not depend on the machine.
//
//test:norace
func TestLongFilesCostLinearly(t *testing.T) {
	for _, tt := range longFiles {
		allocated := func(entries int) uint64 {
			text := repeatEntry(tt.head, tt.entry, tt.tail, entries)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			_, err := Parse("job.yaml", text)
			runtime.ReadMemStats(&after)
			if (err == nil) != (tt.refusal == "") || !strings.Contains(fmt.Sprint(err), tt.refusal) {
				t.Errorf("%s: got %.200v, want %q", tt.name, err, tt.refusal)
			}
			return after.TotalAlloc - before.TotalAlloc
		}
		if short, long := allocated(1100), allocated(4400); long > 6*short {
			t.Errorf("%s: %d bytes, and %d for four times the entries", tt.name, short, long)
		}
	}
}

func TestLongFlowIsRefusedByItsHead(t *testing.T) {
	t.Parallel()
	for _, tt := range longFiles {
		text := string(repeatEntry(tt.head, tt.entry, tt.tail, 1100)) + strings.Repeat(" ", headBytes)
		if err := refuseLongFlow(newSource("job.yaml", text), text); (err != nil) != strings.HasPrefix(tt.refusal, "steps;") {
			t.Errorf("%s: %v", tt.name, err)
		}
	}
	// The syntax error at the end is never seen.
	if _, err := Parse("job.yaml", repeatEntry("steps:\n", "  s#: {run: x}\n", "[", 100_000)); !strings.Contains(fmt.Sprint(err), "job.yaml:1:1: there are more than 1000 steps") {
		t.Errorf("100,000 steps: %v", err)
	}
	if _, err := Parse("job.yaml", repeatEntry("steps: {", "s#: {run: x}, ", "}"+strings.Repeat(" ", headBytes), 1000)); err != nil {
		t.Errorf("1,000 steps: %v", err)
	}
}
