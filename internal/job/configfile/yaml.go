// SPDX-License-Identifier: Apache-2.0

package configfile

import (
	"errors"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/volley-batch/volley/internal/text/syntaxerror"
)

// yamlReader makes nodes of those of the library, which say only where a value begins.
type yamlReader struct {
	text    string
	anchors map[*yaml.Node]*node
	// offset is that of the character at line and column, which count from 1.
	offset, line, column int
}

func parseYAML(text string) (documents []*node, _ error) {
	r := &yamlReader{text: text, anchors: map[*yaml.Node]*node{}, line: 1, column: 1}
	decoder := yaml.NewDecoder(strings.NewReader(strings.ReplaceAll(text, "%YAML 1.2", "%YAML 1.1"))) // it refuses the former
	for {
		var document yaml.Node
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			return documents, nil
		}
		if err != nil {
			return nil, syntaxerror.ExplainYAML(text, err)
		}
		for _, root := range document.Content {
			documents = append(documents, r.readNode(root))
		}
	}
}

// advanceTo returns the offset at which a node begins. Nodes come in the order of the text.
func (r *yamlReader) advanceTo(y *yaml.Node) int {
	isBefore := func() bool { return r.line < y.Line || (r.line == y.Line && r.column < y.Column) }
	for r.offset < len(r.text) && isBefore() {
		c, size := utf8.DecodeRuneInString(r.text[r.offset:])
		isHalfOfCRLF := strings.HasPrefix(r.text[r.offset:], "\r\n")
		r.offset += size
		r.column++
		if strings.ContainsRune("\n\r\u0085\u2028\u2029", c) && !isHalfOfCRLF {
			r.line++
			r.column = 1
		}
	}
	return r.offset
}

func (r *yamlReader) readNode(y *yaml.Node) *node {
	n := &node{from: r.advanceTo(y)}
	if y.Anchor != "" {
		r.anchors[y] = n
	}
	content := r.readProperties(n, y)
	switch y.Kind {
	case yaml.AliasNode:
		n.kind = kindAlias
		n.target = r.anchors[y.Alias]
		n.oneLine = "*" + y.Value + " " // a colon may follow
		n.to = n.from + len("*"+y.Value)
	case yaml.ScalarNode:
		r.readScalar(n, y, content)
	default:
		r.readCollection(n, y, content)
	}
	return n
}

// readProperties reads the anchor and the tag, leaves n.to after them, and returns the offset of the content.
func (r *yamlReader) readProperties(n *node, y *yaml.Node) (content int) {
	n.to = n.from
	mayHaveTag := y.Style&yaml.TaggedStyle != 0 || (y.Kind == yaml.ScalarNode && y.Value != "") // the library drops the tag "!"
	for content = n.from; content < len(r.text); content = skipFiller(r.text, n.to, "") {
		switch {
		case r.text[content] == '&' && y.Anchor != "" && n.anchor == "":
			n.anchor = "&" + y.Anchor
			n.to = content + len(n.anchor)
		case r.text[content] == '!' && mayHaveTag && n.tag == "":
			n.to = indexAnyFrom(r.text, content, " \t\r\n")
			n.tag = r.text[content:n.to]
		default:
			return content
		}
	}
	return content
}

func (r *yamlReader) readScalar(n *node, y *yaml.Node, content int) {
	switch y.ShortTag() {
	case "!!null":
		n.kind = kindNull
	case "!!int":
		n.kind = kindInteger
	case "!!float":
		n.kind = kindFloat
	case "!!bool", "!!timestamp":
		n.kind = kindOther
	default:
		n.kind = kindText
	}
	n.oneLine = quote(y.Value)
	switch {
	case y.Style&(yaml.DoubleQuotedStyle|yaml.SingleQuotedStyle) != 0:
		n.to = endOfQuoted(r.text, content)
	case y.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0:
		n.to = endOfWords(r.text, endOfLine(r.text, content), y.Value)
	case y.Value != "":
		n.to = endOfWords(r.text, content, y.Value)
		if !strings.ContainsAny(y.Value, ",[]{}?\n") && y.Value[0] != ':' { // what a plain word is depends on the reader
			n.oneLine = y.Value
		}
	case n.tag == "":
		n.oneLine = "null"
	}
}

// endOfQuoted returns the offset after the text in quotes that begins at from.
func endOfQuoted(text string, from int) int {
	for at := from + 1; at < len(text); at++ {
		isEscape := text[at] == '\\'
		if text[from] == '\'' {
			isEscape = strings.HasPrefix(text[at:], "''")
		}
		if isEscape {
			at++
		} else if text[at] == text[from] {
			return at + 1
		}
	}
	return len(text)
}

// endOfWords returns the offset after a value without escapes, which differs from the text only in white space.
func endOfWords(text string, from int, value string) int {
	for word := range strings.FieldsSeq(value) {
		from = min(len(text), len(text)-len(strings.TrimLeftFunc(text[from:], unicode.IsSpace))+len(word))
	}
	return from
}

func (r *yamlReader) readCollection(n *node, y *yaml.Node, content int) {
	n.kind = kindList
	opening := "["
	if y.Kind == yaml.MappingNode {
		n.kind = kindMapping
		opening = "{"
	}
	n.isBlock = y.Style&yaml.FlowStyle == 0
	n.to = content + 1
	var key *node
	for i, child := range y.Content {
		value := r.readNode(child)
		n.to = max(n.to, value.to)
		switch {
		case n.kind == kindList:
			appendItem(n, value)
		case i%2 == 0:
			key = value
		default:
			written := y.Content[i-1]
			n.entries = append(n.entries, entry{key: written.Value, value: value, keyNode: key, isMerge: written.ShortTag() == "!!merge"})
		}
	}
	if !n.isBlock && strings.HasPrefix(r.text[content:], opening) { // the mapping in [a: 1] has no braces
		n.to = min(len(r.text), skipFiller(r.text, n.to, ",:")+1)
	}
}

// copyOf returns a YAML node on one line, without its anchors.
func copyOf(n *node) string {
	text := n.oneLine
	parts := make([]string, len(n.entries))
	for i, e := range n.entries {
		parts[i] = copyOf(e.value)
		if e.keyNode != nil {
			parts[i] = copyOf(e.keyNode) + ": " + parts[i]
		}
	}
	switch n.kind {
	case kindList:
		text = "[" + strings.Join(parts, ", ") + "]"
	case kindMapping:
		text = "{" + strings.Join(parts, ", ") + "}"
	default:
	}
	return strings.TrimPrefix(n.tag+" "+text, " ")
}

// overrideMerged returns the edit that gives a mapping its own copy of a member that it has through a merge.
func overrideMerged(text string, mapping *node, m member) edit {
	separator := ", "
	if mapping.isBlock {
		newline := "\n"
		if strings.Contains(text, "\r\n") {
			newline = "\r\n"
		}
		column := m.merge.from - strings.LastIndexAny(text[:m.merge.from], "\r\n") - 1
		separator = newline + strings.Repeat(" ", column)
	}
	// It goes after the merge, which may define anchors that the copy refers to.
	end := m.merge.to
	for _, e := range mapping.entries {
		if e.keyNode == m.merge {
			end = e.value.to
		}
	}
	return edit{end, end, separator + copyOf(m.keyNode) + ": " + copyOf(m.value)}
}

// withProperties returns what takes the place of a YAML node: a new value with the anchor, and with the tag if that
// still fits, as that of `!!python/tuple [1, 2]` does for another list.
func withProperties(old *node, value string, is kind) string {
	tagFits := is == old.kind || (old.kind == kindFloat && is == kindInteger)
	if old.tag != "" && tagFits {
		value = old.tag + " " + value
	}
	if old.anchor != "" {
		value = old.anchor + " " + value
	}
	// An empty value is right after its colon, and a list may begin in the column of its key.
	isBareList := old.isBlock && old.kind == kindList && old.anchor+old.tag == ""
	if old.from == old.to || isBareList {
		value = " " + value
	}
	return value
}
