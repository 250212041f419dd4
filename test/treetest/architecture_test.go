// SPDX-License-Identifier: Apache-2.0

package treetest

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"
	"unicode"
)

// maxArchitectureWords is ten minutes of reading, at 200 words a minute.
const maxArchitectureWords = 2000

// countWords counts the words that a reader sees, in diagrams and tables too. Arrows, bars and the targets of links are none.
func countWords(document string) int {
	words := 0
	for field := range strings.FieldsSeq(linkText.ReplaceAllString(document, "$1")) {
		if strings.ContainsFunc(field, unicode.IsLetter) {
			words++
		}
	}
	return words
}

func TestArchitectureIsShort(t *testing.T) {
	t.Parallel()
	text, err := fs.ReadFile(os.DirFS(root(t)), "ARCHITECTURE.md")
	if err != nil {
		t.Fatal(err)
	}
	if words := countWords(string(text)); words > maxArchitectureWords {
		t.Errorf("ARCHITECTURE.md has %d words, want at most %d: move an answer into the doc.go of its package", words, maxArchitectureWords)
	}
}

func TestCountWords(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int{
		"":                               0,
		"## A title\n\n1. **One** step.": 4,
		"| a | [the link](b.md \"c d\") |\n|---|---|": 3,
		"```mermaid\napi --> engine\n```":             3,
	} {
		if got := countWords(text); got != want {
			t.Errorf("%q has %d words, want %d", text, got, want)
		}
	}
}

// codePointer matches "(name in file.go)" and "(name, other in folder/file.go)".
var codePointer = regexp.MustCompile(`\((\w+(?:, \w+)*) in ([\w/]+\.go)\)`)

// checkPointers names each pointer of a package comment that leads to no function, type or constant.
// The file of a pointer is relative to the package or to the top.
func checkPointers(files []source) (pointers int, bad []string) {
	texts := make(map[string][]byte)
	for _, f := range files {
		texts[f.name] = f.text
	}
	for _, f := range files {
		comment := strings.Join(strings.Fields(f.file.Doc.Text()), " ")
		for _, m := range codePointer.FindAllStringSubmatch(comment, -1) {
			pointers++
			code, ok := texts[path.Join(f.dir(), m[2])]
			if !ok {
				code = texts[m[2]]
			}
			for name := range strings.SplitSeq(m[1], ", ") {
				if !declares(code, name) {
					bad = append(bad, fmt.Sprintf("%s: there is no %s in %s", f.name, name, m[2]))
				}
			}
		}
	}
	return pointers, bad
}

func declares(code []byte, name string) bool {
	return regexp.MustCompile(`(?m)^(func (\([^)]*\) )?|type |const )` + name + `\b|^\t` + name + ` += `).Match(code)
}

func TestPointersToCode(t *testing.T) {
	t.Parallel()
	pointers, bad := checkPointers(realSources(t))
	if pointers == 0 {
		t.Error("no pointer found in any package comment")
	}
	for _, b := range bad {
		t.Error(b)
	}
}

func TestPointersFindViolations(t *testing.T) {
	t.Parallel()
	for comment, want := range map[string]int{
		"(run, slot, limit in a.go)": 0,
		"(run in\n// a/a.go)":        0,
		"(ru in\n// a.go)":           1,
		"(run, walk in a.go)":        1,
		"(run in gone.go)":           1,
	} {
		files, err := loadSources(fstest.MapFS{
			"a/doc.go": {Data: []byte("// Package a works " + comment + ".\npackage a\n")},
			"a/a.go":   {Data: []byte("package a\n\nconst (\n\tlimit = 1\n)\n\ntype slot int\n\nfunc (s slot) run() {}\n")},
		})
		if err != nil {
			t.Fatal(err)
		}
		if _, bad := checkPointers(files); len(bad) != want {
			t.Errorf("%s: found %q, want %d messages", comment, bad, want)
		}
	}
}
