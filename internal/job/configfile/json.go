// SPDX-License-Identifier: Apache-2.0

package configfile

import (
	"encoding/json"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/internal/text/syntaxerror"
)

// stringOrExtension matches strings, and what programs commonly read beyond JSON: comments, and Python's NaN and Infinity.
var stringOrExtension = lazyregexp.New(`"(?:[^"\\]|\\.)*"|//[^\n]*|/\*(?s:.*?)\*/|NaN|Infinity`)

// maskExtensions returns plain JSON in which all values have the same offsets.
func maskExtensions(text string) string {
	return stringOrExtension.ReplaceAllStringFunc(text, func(found string) string {
		switch found[0] {
		case '"':
			return found
		case '/':
			return strings.Repeat(" ", len(found))
		}
		return "0." + strings.Repeat("0", len(found)-2)
	})
}

func parseJSON(text string) ([]*node, error) {
	masked := maskExtensions(text)
	err := json.Unmarshal([]byte(masked), new(json.RawMessage))
	if err != nil {
		return nil, syntaxerror.ExplainJSON(text, err)
	}
	decoder := json.NewDecoder(strings.NewReader(masked))
	decoder.UseNumber()
	root, err := readJSONValue(decoder, masked)
	return []*node{root}, err
}

func readJSONValue(decoder *json.Decoder, text string) (*node, error) {
	n := &node{from: skipFiller(text, int(decoder.InputOffset()), ":,")}
	token, err := decoder.Token()
	if err != nil {
		return nil, err
	}
	switch token := token.(type) {
	case string:
		n.kind = kindText
	case bool:
		n.kind = kindOther
	case json.Number:
		n.kind = kindOfNumber(token.String())
	case json.Delim:
		n.kind = kindList
		if token == '{' {
			n.kind = kindMapping
		}
		err = readJSONEntries(decoder, text, n)
	}
	n.to = int(decoder.InputOffset())
	return n, err
}

// readJSONEntries reads up to and including the closing bracket.
func readJSONEntries(decoder *json.Decoder, text string, n *node) error {
	for decoder.More() {
		key := strconv.Itoa(len(n.entries))
		if n.kind == kindMapping {
			token, err := decoder.Token()
			if err != nil {
				return err
			}
			key, _ = token.(string)
		}
		value, err := readJSONValue(decoder, text)
		if err != nil {
			return err
		}
		n.entries = append(n.entries, entry{key: key, value: value})
	}
	_, err := decoder.Token()
	return err
}

func kindOfNumber(jsonNumber string) kind {
	if strings.ContainsAny(jsonNumber, ".eE") {
		return kindFloat
	}
	return kindInteger
}
