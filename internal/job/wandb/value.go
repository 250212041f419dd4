// SPDX-License-Identifier: Apache-2.0

package wandb

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

// value is a JSON value whose objects keep their order.
type value struct {
	// name is its key, if it is a member of an object.
	name string
	// token is the scalar, or the opening bracket of a list or an object.
	token json.Token
	items []*value
}

const (
	objectStart = json.Delim('{')
	listStart   = json.Delim('[')
)

// parseValue reads valid JSON.
func parseValue(name string, text []byte) *value {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	return decodeValue(name, d)
}

func decodeValue(name string, d *json.Decoder) *value {
	v := &value{name: name}
	v.token, _ = d.Token()
	if v.token != objectStart && v.token != listStart {
		return v
	}
	for d.More() {
		key := json.Token("")
		if v.token == objectStart {
			key, _ = d.Token()
		}
		v.items = append(v.items, decodeValue(fmt.Sprint(key), d))
	}
	_, _ = d.Token() // the closing bracket
	return v
}

// format writes lists and objects as Python, JSON and YAML all read them, and the rest with formatScalar.
func (v *value) format(formatScalar func(json.Token) string) string {
	items := make([]string, len(v.items))
	for i, item := range v.items {
		items[i] = item.format(formatScalar)
		if v.token == objectStart {
			items[i] = formatScalar(item.name) + ": " + items[i]
		}
	}
	switch v.token {
	case objectStart:
		return "{" + strings.Join(items, ", ") + "}"
	case listStart:
		return "[" + strings.Join(items, ", ") + "]"
	}
	return formatScalar(v.token)
}

// pythonStr is what Python's str makes of the value.
func (v *value) pythonStr() string {
	if text, ok := v.token.(string); ok {
		return text
	}
	return v.format(pythonScalar)
}

func pythonScalar(token json.Token) string {
	switch token {
	case nil:
		return "None"
	case true:
		return "True"
	case false:
		return "False"
	}
	text, isText := token.(string)
	if !isText {
		return jsonScalar(token)
	}
	quoted := strconv.Quote(text)
	if strings.Contains(text, "'") {
		return quoted
	}
	return "'" + strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`) + "'"
}

func jsonScalar(token json.Token) string {
	text, _ := json.Marshal(token) // it was read from JSON
	return string(text)
}

// yamlScalar writes for PyYAML, which takes 1e-05 for text, in a file that is read in the locale's encoding.
func yamlScalar(token json.Token) string {
	if text, ok := token.(string); ok {
		return strconv.QuoteToASCII(text)
	}
	if number, ok := token.(json.Number); ok && strings.ContainsAny(number.String(), "eE") {
		return "!!float " + number.String()
	}
	return jsonScalar(token)
}
