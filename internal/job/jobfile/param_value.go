// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"bytes"
	"encoding/json"
	"math"
	"slices"
	"strings"
	"unicode"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// checkParamName reports whether key may name a parameter of a sweep: lr, model.depth, batch-size.
func checkParamName(d *decoder, key *node, path string) bool {
	isForbidden := func(r rune) bool { return unicode.IsControl(r) || strings.ContainsRune("{}=:", r) }
	switch name := key.text; {
	case !sharding.ValidName(name) && (!strings.ContainsFunc(name, unicode.IsLetter) || strings.ContainsFunc(name, isForbidden) || name != strings.TrimSpace(name)):
		d.errorf(key, path, "a name has a letter, and none of { } = :", "%q is not a valid parameter name", clip(name, 60))
	case len(name) > maxName:
		d.errorf(key, path, "", "a parameter name may have at most %d characters, not %d", maxName, len(name))
	default:
		return true
	}
	return false
}

// IsParameterName reports whether a job file can have a parameter with this name. A table may have other columns.
func IsParameterName(name string) bool {
	return checkParamName(&decoder{}, &node{kind: kindString, text: name}, "")
}

// paramAliases returns the names by which templates and variables know parameters, or nil if those
// are the written ones.
func paramAliases(written []string) []string {
	if !slices.ContainsFunc(written, func(name string) bool { return !sharding.ValidName(name) || sharding.BuiltinName(name) }) {
		return nil
	}
	aliases, _ := sharding.ColumnAliases(written) // NewSpace refuses so many that this fails
	return aliases
}

// readParamValue reads one value of a parameter. A list or a mapping becomes JSON.
func readParamValue(d *decoder, n *node, path string) (*volleyv1.Value, bool) {
	switch n.kind {
	case kindString:
		s, ok := d.text(n, path)
		return sharding.StringValue(s).Proto(), ok
	case kindBool:
		return withSpelling(sharding.BoolValue(n.b), n.text), true
	case kindInt, kindFloat:
		return readParamNumber(d, n, path)
	case kindNull:
		if n.text != "" {
			return sharding.JSONValue("null").Proto(), true
		}
		d.errorf(n, path, `write "" for empty text, or null`, "%s is empty", path)
		return nil, false
	case kindMap:
		if len(n.entries) == 1 && n.entries[0].val.kind == kindNull && n.entries[0].val.text == "" {
			d.errorf(n, path, "write text with braces in quotes", "%s is a mapping whose key has no value", path)
			return nil, false
		}
	case kindList:
	}
	before := len(d.errors)
	text := appendJSON(nil, d, n, path)
	return sharding.JSONValue(string(text)).Proto(), len(d.errors) == before
}

func readParamNumber(d *decoder, n *node, path string) (*volleyv1.Value, bool) {
	unsigned := strings.TrimLeft(n.text, "+-")
	isLongInteger := isInteger(unsigned, 10) && (n.kind == kindInt || math.Abs(n.f) >= 1<<63)
	switch integer, fits := n.int64(); {
	case fits:
		return withSpelling(sharding.IntValue(integer), n.text), true
	case isLongInteger && json.Valid([]byte(n.text)):
		return sharding.JSONValue(n.text).Proto(), true // no digit is lost
	case strings.EqualFold(unsigned, ".inf") || math.IsNaN(n.f):
		d.errorf(n, path, "", "%s: %s is not a finite number", path, n.describe())
		return nil, false
	case isLongInteger || n.kind == kindInt || math.IsInf(n.f, 0): // such as the commit 8e10442
		return sharding.StringValue(n.text).Proto(), true
	}
	return withSpelling(sharding.FloatValue(n.f), n.text), true
}

// withSpelling returns a number or boolean that tasks get as text has it. One such as +5 or 0x10 is text in
// VOLLEY_PARAMS, as it is in a table.
func withSpelling(value sharding.Value, text string) *volleyv1.Value {
	v := value.Proto()
	if text != value.String() {
		v.Text = text
		v.InTextColumn = sharding.ValueOf(v).String() != text
	}
	return v
}

// appendJSON appends a value within a list or a mapping as compact JSON, with the keys in their order.
func appendJSON(dst []byte, d *decoder, n *node, path string) []byte {
	switch n.kind {
	case kindNull:
		return append(dst, "null"...)
	case kindList:
		dst = append(dst, '[')
		for i, item := range n.items {
			dst = append(appendJSON(dst, d, item, indexPath(path, i)), ',')
		}
		return append(bytes.TrimSuffix(dst, []byte(",")), ']')
	case kindMap:
		dst = append(dst, '{')
		for _, e := range n.entries {
			dst = append(appendJSONText(dst, e.key.text), ':')
			dst = append(appendJSON(dst, d, e.val, keyPath(path, e.key.text)), ',')
		}
		return append(bytes.TrimSuffix(dst, []byte(",")), '}')
	default:
	}
	v, _ := readParamValue(d, n, path) // d has the error
	value := sharding.ValueOf(v)
	isLabel := sharding.IsVersion(n.text) && !json.Valid([]byte(n.text)) // JSON has no 007
	if n.kind == kindString || isLabel {
		return appendJSONText(dst, value.String())
	}
	return value.AppendJSON(dst)
}

// appendJSONText leaves <, > and & as they are: programs that read no JSON get this too.
func appendJSONText(dst []byte, text string) []byte {
	buf := bytes.NewBuffer(dst)
	encoder := json.NewEncoder(buf)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(text) // a string and a buffer never fail
	return bytes.TrimSuffix(buf.Bytes(), []byte("\n"))
}
