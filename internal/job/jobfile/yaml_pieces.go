// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"slices"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"
)

// pieceTokens is about how many tokens of one mapping or list the YAML library parses at once.
const pieceTokens = 256

func parseTokens(toks token.Tokens) (*ast.File, error) {
	return parser.Parse(toks, 0, parser.AllowDuplicateMapKey())
}

// parseInPieces is parseTokens in linear time. For each key of a block mapping the library copies all later keys,
// and for each empty value all later tokens, which takes a minute for 100,000 of them. So the inner entries of long
// mappings and lists are cut out, parsed in pieces of about size tokens, and put back into the tree of the rest.
func parseInPieces(toks token.Tokens, size int) (*ast.File, error) {
	p := &pieceParser{size: size, cut: map[*token.Token]*cutEntries{}}
	for _, t := range toks {
		p.addToken(t)
	}
	file, err := parseTokens(p.rest)
	if err != nil {
		return nil, err
	}
	for _, doc := range file.Docs {
		ast.Walk(p, doc)
	}
	if len(p.cut) > 0 { // the library sees other collections than the columns suggest
		return parseTokens(toks)
	}
	return file, nil
}

// pieceParser is the state of one parseInPieces.
type pieceParser struct {
	size int
	// rest has the tokens so far that were not cut out.
	rest token.Tokens
	// open has the collections that rest ends in, the innermost last.
	open []openCollection
	// cut has the entries that belong after the first of a collection, by openCollection.start.
	cut map[*token.Token]*cutEntries
	// hasFailed: a piece was not what it seemed. It stays in rest, where the library reports the error in its context.
	hasFailed bool
}

type openCollection struct {
	// start is the token that the library's node has: the bracket, the first dash or the first colon.
	start *token.Token
	// first and second are the indexes in rest at which the collection and its second entry begin.
	first, second int
	// entries counts those in rest that are complete.
	entries int
}

type cutEntries struct {
	pairs []*ast.MappingValueNode
	items []ast.Node
}

func (p *pieceParser) addToken(t *token.Token) {
	if t.Type == token.CommentType {
		return
	}
	p.rest = append(p.rest, t)
	at, top := len(p.rest)-1, len(p.open)-1
	inBrackets := top >= 0 && p.open[top].start.Indicator == token.FlowCollectionIndicator
	switch {
	case p.hasFailed:
	case t.Type == token.DocumentHeaderType, t.Type == token.DocumentEndType:
		p.open = nil
	case t.Type == token.MappingStartType, t.Type == token.SequenceStartType:
		p.open = append(p.open, openCollection{start: t, first: at})
	case inBrackets && (t.Type == token.MappingEndType || t.Type == token.SequenceEndType):
		p.open = p.open[:top]
	case inBrackets && t.Type == token.CollectEntryType:
		p.endEntry(&p.open[top], at)
	case !inBrackets && t.Type == token.SequenceEntryType:
		p.beginBlockEntry(t, at)
	case !inBrackets && t.Type == token.MappingValueType && at > 0:
		p.beginBlockEntry(t, startOfKey(p.rest, at-1))
	}
}

// startOfKey returns the index of the tag, anchor or `*` of the key at index i, or i if it has none.
func startOfKey(toks token.Tokens, i int) int {
	isBefore := func(n int, typ token.Type) bool {
		return i >= n && toks[i-n].Type == typ && toks[i-n].Position.Line == toks[i].Position.Line
	}
	switch {
	case isBefore(1, token.TagType), isBefore(1, token.AliasType):
		return startOfKey(toks, i-1)
	case isBefore(2, token.AnchorType):
		return startOfKey(toks, i-2)
	}
	return i
}

// beginBlockEntry finds by its column the collection of the entry at an index of rest. marker is its dash or colon.
func (p *pieceParser) beginBlockEntry(marker *token.Token, at int) {
	column := p.rest[at].Position.Column
	for len(p.open) > 0 {
		c := &p.open[len(p.open)-1]
		indent := column - p.rest[c.first].Position.Column
		if indent == 0 && marker.Type == c.start.Type {
			p.endEntry(c, at)
			return
		}
		if indent > 0 || indent == 0 && marker.Type == token.SequenceEntryType { // a list may stand right below its key
			break
		}
		p.open = p.open[:len(p.open)-1]
	}
	p.open = append(p.open, openCollection{start: marker, first: at})
}

// endEntry notes that an entry of c ends before an index of rest, and cuts a piece if there is enough for one.
func (p *pieceParser) endEntry(c *openCollection, end int) {
	c.entries++
	switch {
	case c.entries == 1:
		c.second = end
	case end-c.second < p.size:
	case p.parsePiece(c):
		p.rest, c.entries = slices.Delete(p.rest, c.second, end), 1
	default:
		p.hasFailed = true
	}
}

// parsePiece adds the complete entries of c after its first to cut, and reports whether it could. They are parsed
// between the first and the beginning of the next, since the library looks at their neighbours.
func (p *pieceParser) parsePiece(c *openCollection) bool {
	piece, want := slices.Clip(p.rest[c.first:]), c.entries
	switch last := piece[len(piece)-1]; c.start.Type {
	case token.MappingStartType:
		piece = append(piece, token.MappingEnd("}", last.Position))
	case token.SequenceStartType:
		piece = append(piece, token.SequenceEnd("]", last.Position))
	default:
		want++ // the next entry, with an empty value
	}
	file, err := parseTokens(piece)
	if err != nil || len(file.Docs) != 1 {
		return false
	}
	cut := p.cut[c.start]
	if cut == nil {
		cut = &cutEntries{}
	}
	if mapping, ok := file.Docs[0].Body.(*ast.MappingNode); ok && len(mapping.Values) == want {
		cut.pairs = append(cut.pairs, mapping.Values[1:c.entries]...)
	} else if list, ok := file.Docs[0].Body.(*ast.SequenceNode); ok && len(list.Values) == want {
		cut.items = append(cut.items, list.Values[1:c.entries]...)
	} else {
		return false
	}
	p.cut[c.start] = cut
	return true
}

// Visit implements ast.Visitor: it puts the entries back that were cut from a node.
func (p *pieceParser) Visit(n ast.Node) ast.Visitor {
	if len(p.cut) == 0 {
		return nil
	}
	if mapping, ok := n.(*ast.MappingNode); ok && p.cut[mapping.Start] != nil {
		mapping.Values = slices.Insert(mapping.Values, 1, p.cut[mapping.Start].pairs...)
		delete(p.cut, mapping.Start)
	}
	if list, ok := n.(*ast.SequenceNode); ok && p.cut[list.Start] != nil {
		list.Values = slices.Insert(list.Values, 1, p.cut[list.Start].items...)
		delete(p.cut, list.Start)
	}
	return p
}
