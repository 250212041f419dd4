// SPDX-License-Identifier: Apache-2.0

package configfile

import (
	"strconv"

	"github.com/pelletier/go-toml/v2"
	"github.com/pelletier/go-toml/v2/unstable"

	"github.com/volley-batch/volley/internal/text/syntaxerror"
)

// tomlReader makes nodes of the expressions of a valid file.
type tomlReader struct {
	text     string
	children map[tomlChild]*node
}

type tomlChild struct {
	table *node
	key   string
}

func parseTOML(text string) ([]*node, error) {
	err := toml.Unmarshal([]byte(text), new(map[string]any)) // the parser alone accepts a key twice
	if err != nil {
		return nil, syntaxerror.ExplainTOML(text, err)
	}
	r := tomlReader{text: text, children: map[tomlChild]*node{}}
	root := &node{kind: kindMapping}
	table := root
	var parser unstable.Parser
	parser.Reset([]byte(text))
	for parser.NextExpression() {
		expression := parser.Expression()
		if expression.Kind == unstable.KeyValue {
			r.addKeyValue(table, expression)
			continue
		}
		table, _ = r.nodeAt(root, expression.Key())
		if expression.Kind == unstable.ArrayTable {
			table.kind = kindList
			table = appendItem(table, &node{kind: kindMapping})
		}
	}
	return []*node{root}, parser.Error()
}

// nodeAt returns the node at a dotted key, which it adds as a table if it is new, and the offset after the key.
func (r tomlReader) nodeAt(table *node, key unstable.Iterator) (n *node, end int) {
	n = table
	for key.Next() {
		if n.kind == kindList { // a key goes on in the last table of an array
			n = n.entries[len(n.entries)-1].value
		}
		part := key.Node()
		child := tomlChild{n, string(part.Data)}
		if r.children[child] == nil {
			r.children[child] = &node{kind: kindMapping}
			n.entries = append(n.entries, entry{key: child.key, value: r.children[child]})
		}
		n = r.children[child]
		end = int(part.Raw.Offset + part.Raw.Length)
	}
	return n, end
}

// addKeyValue returns the offset after the value.
func (r tomlReader) addKeyValue(table *node, pair *unstable.Node) int {
	n, keyEnd := r.nodeAt(table, pair.Key())
	return r.readValue(n, pair.Value(), keyEnd)
}

// readValue fills n with the first value after an offset, and returns the offset after it.
func (r tomlReader) readValue(n *node, value *unstable.Node, after int) int {
	n.from = skipFiller(r.text, after, "=,")
	n.to = n.from + int(value.Raw.Length)
	switch value.Kind {
	case unstable.String:
		n.kind = kindText
	case unstable.Integer:
		n.kind = kindInteger
	case unstable.Float:
		n.kind = kindFloat
	case unstable.Array:
		n.kind = kindList
		at := n.from + 1
		for items := value.Children(); items.Next(); {
			at = r.readValue(appendItem(n, &node{}), items.Node(), at)
		}
		n.to = skipFiller(r.text, at, ",") + 1
	case unstable.InlineTable:
		n.kind = kindMapping
		at := n.from + 1
		for pairs := value.Children(); pairs.Next(); {
			at = r.addKeyValue(n, pairs.Node())
		}
		n.to = skipFiller(r.text, at, ",") + 1
	default:
		n.kind = kindOther
	}
	return n.to
}

// appendItem returns the item.
func appendItem(list, item *node) *node {
	list.entries = append(list.entries, entry{key: strconv.Itoa(len(list.entries)), value: item})
	return item
}
