// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type kind uint8

const (
	kindNull kind = iota
	kindBool
	kindInt
	kindFloat
	kindString
	kindList
	kindMap
)

// String returns the kind as error messages name it.
func (k kind) String() string {
	return [...]string{"an empty value", "a boolean", "an integer", "a number", "text", "a list", "a mapping"}[k]
}

type style uint8

const (
	stylePlain style = iota
	styleSingle
	styleDouble
	styleBlock // literal and folded
)

// node is a YAML value with its position. Aliases and merge keys are already
// expanded.
type node struct {
	kind      kind
	style     style
	src       *source
	line, col int
	// text of a scalar: of a quoted one its content, of a plain one the word
	// as written (so that `version: 1.10` stays 1.10 where text is wanted).
	text string
	// isLiteral: the braces in text have been escaped, and mean nothing. A parameter with such a name need not be used.
	isLiteral bool
	// Only the field of the node's kind is set. An integer is neg and mag, so
	// that it can exceed int64.
	b   bool
	neg bool
	mag uint64
	f   float64

	items   []*node
	entries []entry
}

type entry struct{ key, val *node }

// get returns the value of key, or nil.
func (n *node) get(key string) *node {
	if n == nil {
		return nil
	}
	for _, e := range n.entries {
		if e.key.text == key {
			return e.val
		}
	}
	return nil
}

func (n *node) entry(key string) *entry {
	if n == nil {
		return nil
	}
	for i := range n.entries {
		if n.entries[i].key.text == key {
			return &n.entries[i]
		}
	}
	return nil
}

// entriesByKey is for looking up many keys of a mapping, which may be nil.
func (n *node) entriesByKey() map[string]*entry {
	if n == nil {
		return nil
	}
	byKey := make(map[string]*entry, len(n.entries))
	for i, e := range n.entries {
		byKey[e.key.text] = &n.entries[i]
	}
	return byKey
}

// set replaces or adds the value of a key in a mapping. A new key has the position of its value.
func (n *node) set(key string, val *node) {
	if e := n.entry(key); e != nil {
		e.val = val
		return
	}
	n.entries = append(n.entries, entry{&node{kind: kindString, src: val.src, line: val.line, col: val.col, text: key}, val})
}

func (n *node) isScalar() bool { return n.kind < kindList }

// describe names the value in a message: `"abc"`, `-5`, `a list`.
func (n *node) describe() string {
	switch {
	case n.kind == kindString:
		return fmt.Sprintf("%q", clip(n.text, 60))
	case n.kind == kindNull || !n.isScalar():
		return n.kind.String()
	default:
		return clip(n.text, 60)
	}
}

// clip shortens s for a message.
func clip(s string, n int) string {
	if utf8.RuneCountInString(s) <= n {
		return s
	}
	return string([]rune(s)[:n]) + "…"
}

func (n *node) diag(path, msg, hint string) Diagnostic {
	return newDiagnostic(n.location(), path, msg, hint)
}

func (n *node) diagIn(from, to int, path, msg, hint string) Diagnostic {
	return newDiagnostic(n.locationOf(from, to), path, msg, hint)
}

// location points at the node itself.
func (n *node) location() *volleyv1.FilePosition {
	length := 1
	switch {
	case !n.isScalar() || n.style == styleBlock:
	case n.style == stylePlain:
		length = utf8.RuneCountInString(n.text)
	default:
		_, end := n.position(utf8.RuneCountInString(n.text))
		line, _ := n.position(0)
		if l, _ := n.position(utf8.RuneCountInString(n.text)); l == line {
			length = end - n.col + 1
		}
	}
	return n.src.location(n.line, n.col, length)
}

// locationOf points at the characters [from, to) (byte offsets) of the text of a
// scalar, wherever escapes and line folds have put them.
func (n *node) locationOf(from, to int) *volleyv1.FilePosition {
	if !n.isScalar() || from < 0 || from > len(n.text) {
		return n.location()
	}
	to = min(max(to, from), len(n.text))
	line, col := n.position(utf8.RuneCountInString(n.text[:from]))
	length := 1
	if l, c := n.position(utf8.RuneCountInString(n.text[:to])); l == line {
		length = c - col
	}
	return n.src.location(line, col, length)
}

// position returns the line and column of character i of a scalar's text, by
// walking the text and the source side by side. Folding changes only white
// space, so every other character is found exactly.
func (n *node) position(i int) (line, col int) {
	line, col = n.line, n.col
	switch n.style {
	case styleSingle, styleDouble:
		col++
	case styleBlock:
		line, col = line+1, 1
	case stylePlain:
	}
	rs := n.src.runes(line)
	next := func() {
		if col > len(rs) {
			line, col = line+1, 1
			rs = n.src.runes(line)
			return
		}
		col++
	}
	here := func() (rune, bool) {
		switch {
		case col <= len(rs):
			return rs[col-1], true
		case line < len(n.src.lines):
			return '\n', true
		default:
			return 0, false
		}
	}
	skipSpace := func() {
		for s, ok := here(); ok && isSpace(s); s, ok = here() {
			next()
		}
	}
	text := []rune(n.text)
	for k := range text {
		escaped := false
		for {
			s, ok := here()
			if !ok {
				return n.line, n.col
			}
			if n.style == styleDouble && s == '\\' {
				if col == len(rs) { // an escaped newline produces nothing
					next()
					next()
					skipSpace()
					continue
				}
				escaped = true
				break
			}
			if isSpace(s) && !isSpace(text[k]) {
				next()
				continue
			}
			break
		}
		if k == i {
			return line, col
		}
		switch s, _ := here(); {
		case escaped:
			for range escapeLength(rs, col) {
				next()
			}
		case n.style == styleSingle && s == '\'':
			next()
			next()
		case isSpace(text[k]) && !isSpace(s):
			// A fold that left more white space than its source has.
		default:
			next()
		}
	}
	return line, col
}

func isSpace(r rune) bool { return r == ' ' || r == '\t' || r == '\n' }

// escapeLength is the length of the escape sequence at column col of rs.
func escapeLength(rs []rune, col int) int {
	if col >= len(rs) {
		return 1
	}
	switch rs[col] {
	case 'x':
		return 4
	case 'u':
		return 6
	case 'U':
		return 10
	}
	return 2
}

// pathMatch is the deepest node that find reached.
type pathMatch struct {
	*node
	// key is the last key on the path, nil if an index followed it.
	key *node
	// path is the part that was found, as the file spells it.
	path string
	// exact says that the whole path was found.
	exact bool
}

// find follows a path such as `sweep.params.lr.log[1]` as far as it goes.
// Package sharding uses one name for what a job file can spell in several ways
// (the bounds of `int:` are its `range`); those are tried too.
func (n *node) find(path string) pathMatch {
	f := pathMatch{node: n, exact: true}
	step := func(e *entry) { f.node, f.key, f.path = e.val, e.key, keyPath(f.path, e.key.text) }
	for path != "" {
		switch path[0] {
		case '.':
			path = path[1:]
		case '[':
			num, rest, _ := strings.Cut(path[1:], "]")
			path = rest
			if f.kind == kindMap {
				if e := f.firstOf("values", "choice", "points"); e != nil {
					step(e)
				}
			}
			i, err := strconv.Atoi(num)
			if err != nil || f.kind != kindList || i < 0 || i >= len(f.items) {
				f.exact = false
				return f
			}
			f.node, f.key, f.path = f.items[i], nil, indexPath(f.path, i)
		default:
			end := strings.IndexAny(path, ".[")
			if end < 0 {
				end = len(path)
			}
			for _, e := range f.entries { // the name of a parameter may have dots
				if rest, ok := strings.CutPrefix(path, e.key.text); ok && (rest == "" || rest[0] == '.' || rest[0] == '[') {
					end = max(end, len(e.key.text))
				}
			}
			seg := path[:end]
			path = path[end:]
			e := f.entry(seg)
			if e == nil && (seg == "range" || seg == "log") {
				e = f.firstOf("float", "int", "range", "log")
			}
			if e == nil {
				f.exact = false
				continue
			}
			step(e)
		}
	}
	return f
}

func (n *node) firstOf(keys ...string) *entry {
	for _, k := range keys {
		if e := n.entry(k); e != nil {
			return e
		}
	}
	return nil
}

func listItems(n *node) []*node {
	if n == nil {
		return nil
	}
	return n.items
}

// keys returns those of a mapping, which may be nil.
func (n *node) keys() (keys []*node) {
	for _, e := range cmp.Or(n, &node{}).entries {
		keys = append(keys, e.key)
	}
	return keys
}

// takeKeys moves these keys out of a mapping into a new one.
func (n *node) takeKeys(keys ...string) *node {
	taken := *n
	taken.entries = slices.DeleteFunc(slices.Clone(n.entries), func(e entry) bool { return !slices.Contains(keys, e.key.text) })
	n.entries = slices.DeleteFunc(n.entries, func(e entry) bool { return slices.Contains(keys, e.key.text) })
	return &taken
}

// clone copies all values, since loading a job rewrites their texts.
func (n *node) clone() *node {
	c := *n
	c.items, c.entries = slices.Clone(n.items), slices.Clone(n.entries)
	for i, item := range c.items {
		c.items[i] = item.clone()
	}
	for i, e := range c.entries {
		c.entries[i].val = e.val.clone()
	}
	return &c
}

// unsetVariable removes any definition of a variable from a job.
func (n *node) unsetVariable(name string) {
	for _, other := range []string{"env", "passEnv", "secrets"} {
		if v := n.get(other); v != nil {
			v.entries = slices.DeleteFunc(v.entries, func(e entry) bool { return e.key.text == name })
			v.items = slices.DeleteFunc(v.items, func(it *node) bool { return it.isScalar() && it.text == name })
		}
	}
}

// setVariable adds a variable to the mapping or list under key, replacing any
// definition in the file.
func (n *node) setVariable(key string, name, val *node) {
	n.unsetVariable(name.text)
	at := n.get(key)
	if at == nil {
		at = &node{kind: kindList, src: name.src, line: 1, col: 1}
		if val != nil {
			at.kind = kindMap
		}
		n.entries = append(n.entries, entry{&node{kind: kindString, src: name.src, line: 1, col: 1, text: key}, at})
	}
	if val != nil {
		at.entries = append(at.entries, entry{name, val})
	} else {
		at.items = append(at.items, name)
	}
}

// resolve sets the type and value of a plain scalar by the YAML 1.2 core
// schema. The library's typing is not used: it reads 1e-4 as text, 017 as octal
// and 1_000 as a number, and a learning rate must never silently become text.
func (n *node) resolve(word string) {
	n.text = word
	n.kind = kindString
	switch word {
	case "", "~", "null", "Null", "NULL":
		n.kind = kindNull
		return
	case "true", "True", "TRUE":
		n.kind, n.b = kindBool, true
		return
	case "false", "False", "FALSE":
		n.kind = kindBool
		return
	case ".nan", ".NaN", ".NAN":
		n.kind, n.f = kindFloat, math.NaN()
		return
	}
	digits, neg := word, false
	switch word[0] {
	case '-':
		digits, neg = word[1:], true
	case '+':
		digits = word[1:]
	}
	switch digits {
	case ".inf", ".Inf", ".INF":
		n.kind, n.f = kindFloat, math.Inf(1)
		if neg {
			n.f = math.Inf(-1)
		}
		return
	}
	base := 10
	if digits == word {
		switch {
		case strings.HasPrefix(word, "0x"):
			digits, base = word[2:], 16
		case strings.HasPrefix(word, "0o"):
			digits, base = word[2:], 8
		}
	}
	if isInteger(digits, base) {
		n.kind, n.neg = kindInt, neg
		var err error
		if n.mag, err = strconv.ParseUint(digits, base, 64); err != nil {
			n.kind = kindFloat // too large for any integer: the nearest number, refused where an integer is wanted
			if n.f, err = strconv.ParseFloat(digits, 64); err != nil || base != 10 {
				n.f = math.Inf(1)
			}
			if neg {
				n.f = -n.f
			}
		}
		return
	}
	if base == 10 && isFloat(digits) {
		n.kind = kindFloat
		n.f, _ = strconv.ParseFloat(digits, 64) // out of range is ±Inf, refused where it is used
		if neg {
			n.f = -n.f
		}
	}
}

func isInteger(s string, base int) bool {
	for i := range len(s) {
		c := s[i]
		switch {
		case c >= '0' && c < '0'+byte(min(base, 10)):
		case base == 16 && (c|0x20) >= 'a' && (c|0x20) <= 'f':
		default:
			return false
		}
	}
	return s != ""
}

// isFloat reports whether s, which has no sign, is a float of the core schema.
func isFloat(s string) bool {
	mantissa, exp, hasExp := s, "", false
	if i := strings.IndexAny(s, "eE"); i >= 0 {
		mantissa, exp, hasExp = s[:i], s[i+1:], true
	}
	if hasExp {
		exp = strings.TrimPrefix(strings.TrimPrefix(exp, "-"), "+")
		if !isInteger(exp, 10) || len(s[len(mantissa)+1:])-len(exp) > 1 {
			return false
		}
	}
	whole, frac, point := strings.Cut(mantissa, ".")
	if !point {
		return isInteger(whole, 10)
	}
	return (whole == "" || isInteger(whole, 10)) && (frac == "" || isInteger(frac, 10)) && whole+frac != ""
}

// int64 returns the value of an integer node that fits.
func (n *node) int64() (int64, bool) {
	switch {
	case n.kind != kindInt:
		return 0, false
	case n.neg && n.mag <= 1<<63:
		return -int64(n.mag), true
	case !n.neg && n.mag <= math.MaxInt64:
		return int64(n.mag), true
	}
	return 0, false
}

// uint64 returns the value of a non-negative integer node.
func (n *node) uint64() (uint64, bool) {
	return n.mag, n.kind == kindInt && (!n.neg || n.mag == 0)
}

// float64 returns the value of a number, integer or not.
func (n *node) float64() (float64, bool) {
	switch n.kind {
	case kindFloat:
		return n.f, true
	case kindInt:
		if n.neg {
			return -float64(n.mag), true
		}
		return float64(n.mag), true
	}
	return 0, false
}

// rational is the exact value of a plain decimal number.
func (n *node) rational() (v *big.Rat, ok bool) {
	v = new(big.Rat)
	if (n.kind == kindInt || n.kind == kindFloat) && len(n.text) <= 32 && !strings.ContainsAny(n.text, "xoNnI") {
		if f, _ := n.float64(); !math.IsInf(f, 0) && math.Abs(f) <= 1e15 && (f == 0 || math.Abs(f) >= 1e-15) {
			if r, ok := new(big.Rat).SetString(strings.TrimPrefix(n.text, "+")); ok {
				return r, true
			}
		}
	}
	return v, false
}
