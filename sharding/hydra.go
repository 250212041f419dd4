// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// appendHydraOverride appends name=value in the grammar of Hydra's overrides, so that the value keeps its type.
func appendHydraOverride(words []string, name string, v Value) ([]string, error) {
	word := []byte(name + "=")
	switch {
	case v.isJSON:
		tokens := json.NewDecoder(strings.NewReader(v.str))
		tokens.UseNumber()
		var err error
		if word, err = appendHydraJSON(word, tokens); err != nil {
			return nil, err
		}
	case v.kind == KindString:
		word = appendHydraText(word, v.String())
	default:
		word = v.AppendText(word)
	}
	return append(words, string(word)), nil
}

// appendHydraJSON appends the next value of valid JSON. Hydra differs from that in its quotes, and has none
// around keys.
func appendHydraJSON(dst []byte, tokens *json.Decoder) ([]byte, error) {
	token, err := tokens.Token()
	switch token := token.(type) {
	case nil:
		return append(dst, "null"...), err
	case string:
		return appendHydraText(dst, token), nil
	case json.Delim:
		dst = append(dst, byte(token))
		for tokens.More() {
			if token == '{' {
				key, _ := tokens.Token() // after an error the value has one too
				name := fmt.Sprint(key)
				if !isPlainForHydra(name) {
					return nil, fmt.Errorf("has the key %q; for Hydra a key has only letters, digits and _ - . /", clipText(name))
				}
				dst = append(dst, name+":"...)
			}
			if dst, err = appendHydraJSON(dst, tokens); err != nil {
				return nil, err
			}
			dst = append(dst, ',')
		}
		end, err := tokens.Token()
		return fmt.Append(bytes.TrimSuffix(dst, []byte(",")), end), err
	}
	return fmt.Append(dst, token), nil
}

// hydraKeywords are not text for Hydra, in any case.
var hydraKeywords = []string{"true", "false", "null", "inf", "nan"}

// appendHydraText appends text, in quotes unless it is a plain name. Within them a backslash is
// special only before a quote.
func appendHydraText(dst []byte, text string) []byte {
	if isPlainForHydra(text) && isLetter(text[0]) && !slices.Contains(hydraKeywords, strings.ToLower(text)) {
		return append(dst, text...)
	}
	parts := strings.Split(text, "'")
	for i, part := range parts {
		parts[i] += part[len(strings.TrimRight(part, `\`)):]
	}
	return append(dst, "'"+strings.Join(parts, `\'`)+"'"...)
}

func isPlainForHydra(text string) bool {
	return isPlainWord([]byte(text)) && !strings.ContainsAny(text, "@%+=:,")
}
