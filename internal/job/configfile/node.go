// SPDX-License-Identifier: Apache-2.0

package configfile

import "strings"

type kind uint8

const (
	kindNull kind = iota
	kindText
	kindInteger
	kindFloat
	kindOther // a boolean or a date
	kindList
	kindMapping
	kindAlias
)

// node is a value of a file.
type node struct {
	kind kind
	// from and to are the offsets of its bytes. Both are 0 for a TOML table that has a header or dotted keys, which is not
	// in one piece.
	from, to int
	// entries are those of a mapping, or of a list, whose keys are the positions.
	entries []entry

	// The other fields are for YAML.

	// anchor and tag are as written, and lie within from and to.
	anchor, tag string
	// target is what an alias refers to.
	target *node
	// oneLine is a scalar or an alias as it can be written within brackets.
	oneLine string
	// isBlock says that a list or mapping has no brackets.
	isBlock bool
}

type entry struct {
	key   string
	value *node
	// keyNode is set in a YAML mapping, and isMerge for its key <<.
	keyNode *node
	isMerge bool
}

// resolved returns the target of an alias, and any other node itself.
func (n *node) resolved() *node {
	if n.kind == kindAlias {
		return n.target
	}
	return n
}

// member is an entry as a program sees it.
type member struct {
	entry
	// merge is the key << through which the mapping has it; nil: it is the mapping's own.
	merge *node
}

// members returns the entries of a node that count, with those of merged mappings.
func (n *node) members() []member {
	var all []member
	hasKey := map[string]bool{}
	isVisited := map[*node]bool{}
	var add func(from, merge *node)
	add = func(from, merge *node) {
		if isVisited[from] {
			return
		}
		isVisited[from] = true
		last := make(map[string]int, len(from.entries))
		for i, e := range from.entries {
			last[e.key] = i
		}
		for i, e := range from.entries {
			counts := !e.isMerge && last[e.key] == i
			if counts && !hasKey[e.key] {
				hasKey[e.key] = true
				all = append(all, member{e, merge})
			}
		}
		for _, e := range from.entries {
			through := merge
			if through == nil {
				through = e.keyNode
			}
			for _, source := range e.mergedMappings() {
				add(source, through)
			}
		}
	}
	add(n, nil)
	return all
}

// mergedMappings returns what the key << names; the first one wins.
func (e entry) mergedMappings() (mappings []*node) {
	if !e.isMerge {
		return nil
	}
	value := e.value.resolved()
	if value.kind != kindList {
		return []*node{value}
	}
	for _, item := range value.entries {
		mappings = append(mappings, item.value.resolved())
	}
	return mappings
}

// skipFiller returns the offset of the first byte from at on that is no white space, no comment and not one of separators.
func skipFiller(text string, at int, separators string) int {
	for at < len(text) {
		switch c := text[at]; {
		case c == '#':
			at = endOfLine(text, at)
		case strings.IndexByte(" \t\r\n", c) >= 0, strings.IndexByte(separators, c) >= 0:
			at++
		default:
			return at
		}
	}
	return at
}

func endOfLine(text string, at int) int { return indexAnyFrom(text, at, "\r\n") }

// indexAnyFrom returns the offset of the first of chars from at on, or the length of text.
func indexAnyFrom(text string, at int, chars string) int {
	if i := strings.IndexAny(text[at:], chars); i >= 0 {
		return at + i
	}
	return len(text)
}
