// SPDX-License-Identifier: Apache-2.0

package results

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// Object is a JSON object whose members keep their order and their numbers as they
// were written: a map of float64 would change 2^53+1.
type Object struct {
	members []member
	// index maps keys to members; nil for a small object.
	index map[string]int
	// joined: it was read from a text of several objects.
	joined bool
}

// IsJoined reports whether o was read from several objects, whose later values have replaced earlier ones.
func (o *Object) IsJoined() bool { return o != nil && o.joined }

// maxUnindexed is the number of members up to which keys are searched linearly.
const maxUnindexed = 32

type member struct {
	key   string
	value value
}

// value is an object, or the compact JSON of anything else.
type value struct {
	object *Object
	json   []byte
	// flaw is set if it is null because the original value could not be kept.
	flaw flaw
}

// flaw is what was wrong with a value.
type flaw uint8

const (
	flawless flaw = iota
	repaired
	notFinite
	// unreadable is too large, or no JSON.
	unreadable
)

// Empty reports whether the object has no members.
func (o *Object) Empty() bool { return o == nil || len(o.members) == 0 }

func (o *Object) find(key string) *value {
	if o.index != nil {
		if i, ok := o.index[key]; ok {
			return &o.members[i].value
		}
		return nil
	}
	for i := range o.members {
		if o.members[i].key == key {
			return &o.members[i].value
		}
	}
	return nil
}

func (o *Object) set(key string, v value) {
	if old := o.find(key); old != nil {
		*old = v
		return
	}
	o.members = append(o.members, member{key, v})
	switch {
	case o.index != nil:
		o.index[key] = len(o.members) - 1
	case len(o.members) > maxUnindexed:
		o.index = make(map[string]int, 2*len(o.members))
		for i := range o.members {
			o.index[o.members[i].key] = i
		}
	}
}

// Member returns the object under key, or nil.
func (o *Object) Member(key string) *Object {
	if v := o.find(key); v != nil {
		return v.object
	}
	return nil
}

// Keys returns the keys of the members, in order.
func (o *Object) Keys() []string {
	var keys []string
	for i := range o.members {
		keys = append(keys, o.members[i].key)
	}
	return keys
}

// Merge adds the members of p, which replace those of the same name. Objects
// are merged recursively. replaced is the size in bytes of what was replaced.
func (o *Object) Merge(p *Object) (replaced int) {
	for _, m := range p.members {
		old := o.find(m.key)
		switch {
		case old == nil:
			o.set(m.key, m.value)
		case old.object != nil && m.value.object != nil:
			replaced += m.keySize() + len("{}") + old.object.Merge(m.value.object)
		default:
			replaced += m.keySize() + old.size()
			*old = m.value
		}
	}
	return replaced
}

// Within returns an object whose only member is o.
func Within(key string, o *Object) *Object {
	return &Object{members: []member{{key, value{object: o}}}}
}

// Append appends the object as compact JSON.
func (o *Object) Append(b []byte) []byte {
	b = append(b, '{')
	for i := range o.members {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(appendKey(b, o.members[i].key), ':')
		if v := &o.members[i].value; v.object != nil {
			b = v.object.Append(b)
		} else {
			b = append(b, v.json...)
		}
	}
	return append(b, '}')
}

// isPlainKey reports whether a key needs no escaping in JSON.
func isPlainKey(key string) bool {
	return !strings.ContainsFunc(key, func(r rune) bool { return r < ' ' || r == '"' || r == '\\' || r > '~' })
}

func appendKey(b []byte, key string) []byte {
	if isPlainKey(key) {
		return append(append(append(b, '"'), key...), '"')
	}
	quoted, err := json.Marshal(key)
	if err != nil {
		return append(b, `""`...) // a string always encodes
	}
	return append(b, quoted...)
}

// size is the length of the value as JSON, in bytes.
func (v *value) size() int {
	if v.object != nil {
		return v.object.Size()
	}
	return len(v.json)
}

// ownSize is size without the members of an object.
func (v *value) ownSize() int {
	if v.object != nil {
		return len("{}")
	}
	return len(v.json)
}

// keySize is the length of the key with its punctuation.
func (m *member) keySize() int {
	if isPlainKey(m.key) {
		return len(m.key) + len(`"":,`)
	}
	return len(appendKey(nil, m.key)) + len(`:,`)
}

func (m *member) size() int { return m.keySize() + m.value.size() }

// Size is an upper bound of the object's length as JSON, in bytes.
func (o *Object) Size() int {
	n := 2
	for i := range o.members {
		n += o.members[i].size()
	}
	return n
}

// largeValue is the size in bytes above which Shrink drops a value first.
const largeValue = 512

// Shrink drops values until the object has at most the given number of bytes,
// and returns their names: first large values, then the largest objects, then
// the last members.
func (o *Object) Shrink(most int) []string {
	type spot struct {
		in   *Object
		at   int
		name string
		size int
	}
	var out []string
	drop := func(s spot) {
		s.in.members[s.at].value = value{json: []byte("null"), flaw: unreadable}
		out = append(out, s.name)
	}
	size := o.Size()
	if size <= most {
		return nil
	}
	var values, objects []spot
	var walk func(o *Object, prefix string)
	walk = func(o *Object, prefix string) {
		for i := range o.members {
			m := &o.members[i]
			s := spot{o, i, prefix + m.key, m.value.size()}
			switch {
			case m.value.object != nil:
				objects = append(objects, s)
				walk(m.value.object, s.name+".")
			case s.size > largeValue:
				values = append(values, s)
			}
		}
	}
	walk(o, "")
	bySize := func(a, b spot) int { return b.size - a.size }
	slices.SortStableFunc(values, bySize)
	for _, s := range values {
		if size <= most {
			return out
		}
		size -= s.size - len("null")
		drop(s)
	}
	for i := range objects {
		objects[i].size = objects[i].in.members[objects[i].at].value.size()
	}
	slices.SortStableFunc(objects, bySize)
	for _, s := range objects {
		if size <= most {
			return out
		}
		drop(s)
		size = o.Size() // it may have been inside another dropped object
	}
	if size > most {
		n := len(o.members)
		for ; n > 0 && size > most; n-- {
			size -= o.members[n-1].size()
		}
		out = append(out, o.members[n].key)
		o.members, o.index = o.members[:n], nil
	}
	return out
}

// metrics is the member whose members can be named without it.
const metrics = "metrics"

// Metric returns the number with that name, at the top or within "metrics"; ok
// is false if there is none. A numeric string counts as its number, true as 1
// and false as 0. An error says why the value is not a number. NaN and infinity
// are no error: a training may diverge.
func (o *Object) Metric(name string) (v float64, ok bool, err error) {
	at := o.findMetric(name)
	switch {
	case at == nil || at.flaw == notFinite:
		return 0, false, nil
	case at.flaw == unreadable:
		return 0, false, fmt.Errorf("metric %q is no JSON value, or too large", name)
	case at.object != nil:
		return 0, false, fmt.Errorf("metric %q is an object: name one of its values, as in %q", name, name+"."+at.object.exampleKey())
	}
	if v, ok = parseNumber(at.json); !ok {
		return 0, false, fmt.Errorf("metric %q is %s", name, describeNonNumber(at.json))
	}
	return v, true, nil
}

// Has reports whether Metric finds a value of that name, even one that is no number.
func (o *Object) Has(name string) bool { return o.findMetric(name) != nil }

// IsNotFinite reports whether the value that Metric finds was NaN or infinite.
func (o *Object) IsNotFinite(name string) bool {
	at := o.findMetric(name)
	return at != nil && at.flaw == notFinite
}

func (o *Object) findMetric(name string) *value {
	if o == nil {
		return nil
	}
	if at := o.column("", name); at != nil {
		return at
	}
	return o.column("", metrics+"."+name)
}

// SetNumber sets a member. A number that is not finite is lost.
func (o *Object) SetNumber(key string, v float64) {
	if math.IsNaN(v) || math.IsInf(v, 0) {
		o.set(key, value{json: []byte("null"), flaw: notFinite})
	} else {
		o.set(key, value{json: fmt.Append(nil, v)})
	}
}

// Remove removes a member, if there is one.
func (o *Object) Remove(key string) {
	o.members, o.index = slices.DeleteFunc(o.members, func(m member) bool { return m.key == key }), nil
}

// describeNonNumber says what a JSON value is instead of a number. It does not
// quote the value, because tasks with the same remark are counted together.
func describeNonNumber(b []byte) string {
	switch {
	case b[0] == '[':
		return "a list, not a number"
	case b[0] == 'n':
		return "null"
	case b[0] != '"':
		return "too large for a 64-bit number"
	case decimalComma.Match(b):
		return "text with a decimal comma, not a number"
	}
	return "text, not a number"
}

var decimalComma = lazyregexp.New(`^"\s*[-+]?\d*,\d+\s*"$`)

func (o *Object) exampleKey() string {
	for i := range o.members {
		return o.members[i].key
	}
	return "loss"
}

// column returns the value with the given column name; the last if there are
// several.
func (o *Object) column(prefix, name string) (found *value) {
	for i := range o.members {
		m := &o.members[i]
		full := prefix + m.key
		if full == name {
			found = &m.value
			continue
		}
		if m.value.object != nil && strings.HasPrefix(name, full) && name[len(full)] == '.' {
			if v := m.value.object.column(full+".", name); v != nil {
				found = v
			}
		}
	}
	return found
}

// parseNumber reads a JSON value as a finite number.
func parseNumber(b []byte) (float64, bool) {
	s := string(b)
	switch {
	case s == "true":
		return 1, true
	case s == "false":
		return 0, true
	case strings.HasPrefix(s, `"`):
		if json.Unmarshal(b, &s) != nil {
			return 0, false
		}
		s = strings.TrimSpace(s)
	}
	f, err := strconv.ParseFloat(s, 64)
	return f, err == nil && !math.IsInf(f, 0) && !math.IsNaN(f)
}

// EachNumber calls f with the column name of each value that Metric would accept, and with NaN for each that was lost.
func (o *Object) EachNumber(f func(name string, v float64)) {
	for i := range o.members {
		m := &o.members[i]
		if m.value.object != nil {
			m.value.object.EachNumber(func(name string, v float64) { f(m.key+"."+name, v) })
		} else if v, ok := parseNumber(m.value.json); ok {
			f(m.key, v)
		} else if m.value.flaw != flawless {
			f(m.key, math.NaN())
		}
	}
}

// Numbers returns the column names of the first numbers, up to most.
func (o *Object) Numbers(most int) []string {
	var names []string
	var walk func(o *Object, prefix string)
	walk = func(o *Object, prefix string) {
		for i := range o.members {
			m := &o.members[i]
			if len(names) == most {
				return
			}
			if m.value.object != nil {
				walk(m.value.object, prefix+m.key+".")
			} else if c := m.value.json[0]; c == '-' || c >= '0' && c <= '9' {
				names = append(names, strings.TrimPrefix(prefix, metrics+".")+m.key)
			}
		}
	}
	walk(o, "")
	return names
}
