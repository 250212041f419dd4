// SPDX-License-Identifier: Apache-2.0

package filelist

import (
	"fmt"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestUniteParts(t *testing.T) {
	// A word is name=content, or that with a * if it was given, or !name if it is missing.
	for nodes, want := range map[string]string{
		"a=1 | b=2":          "a=1 b=2",
		"a=1 | a=1":          "a=1",
		"a=1 b=1 | a=2 b=2":  "a=1 b=1 nodes 0 and 1 wrote different bytes to a, and the outputs have those of node 0, likewise b",
		"*a=1 | a=2":         "a=2",
		"*a=1 *b=1 | *b":     "b=1",
		"a=2 | *a *gone":     "a=2",
		"!a !a | a=2":        "a=2",
		"!a | !a":            "the output a is missing",
		"a=1 | a/b/inside=2": "the output a is a file on node 0 and a folder on node 1",
	} {
		var parts []*NodePart
		for node := range strings.SplitSeq(nodes, "|") {
			part, result := CutNodePart(parsePart(node).Prepend([]byte("{}")))
			if string(result) != "{}" {
				t.Fatalf("%s: the result became %q", nodes, result)
			}
			part.Node = uint32(len(parts))
			parts = append(parts, part)
		}
		files, conflict, err := UniteParts(parts)
		var words []string
		for _, f := range files {
			words = append(words, fmt.Sprintf("%s=%s", f.GetName(), f.GetDigest()))
		}
		got := strings.TrimSpace(strings.Join(words, " ") + " " + conflict)
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", nodes, got, want)
		}
	}
}

func parsePart(text string) *NodePart {
	p := &NodePart{}
	for word := range strings.FieldsSeq(text) {
		name, content, isStored := strings.Cut(strings.TrimLeft(word, "*!"), "=")
		if isStored {
			p.Files = append(p.Files, &volleyv1.OutputFile{Name: name, Digest: []byte(content)})
		}
		switch word[0] {
		case '*':
			p.Given = append(p.Given, name)
		case '!':
			p.Missing = append(p.Missing, name)
		}
	}
	return p
}
