// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"slices"
	"strings"
)

// EnvBuilder builds the environments of the tasks of one job: the base is laid
// out once, each task adds its own names in the same memory. Not safe for
// concurrent use: one per slot. The zero value has an empty base.
//
//	b := NewEnvBuilder(base)
//	for … {
//		b.Reset()
//		b.Set("VOLLEY_INDEX", …)
//		spec.Env = b.Env()      // valid until the next Reset
//	}
type EnvBuilder struct {
	env  []string
	base int
	// layout has the valid entries of the base, in their order.
	layout []baseItem
	// Where a name of the base sits, so that a task's value replaces it: with
	// both present getenv finds the first, the shell the last.
	pos map[string]int
	// Base entries that the current task replaced.
	undo []replaced
}

type replaced struct {
	at   int
	item string
}

// baseItem says where an entry of the base went.
type baseItem struct {
	prefix string // "NAME="
	at     int    // in env
}

// NewEnvBuilder returns a builder with that base, see SetBase.
func NewEnvBuilder(base []string) *EnvBuilder {
	b := &EnvBuilder{}
	b.SetBase(base)
	return b
}

// SetBase copies base, in place of the last. Of a name that occurs twice the last value holds; entries
// without "=" are dropped. It allocates nothing if the names are those of the last base, as they mostly are
// from one job to the next.
func (b *EnvBuilder) SetBase(base []string) {
	b.Reset()
	hasName := func(item string, last baseItem) bool { return strings.HasPrefix(item, last.prefix) }
	if len(base) > 0 && slices.EqualFunc(base, b.layout, hasName) {
		for i, item := range base {
			b.env[b.layout[i].at] = item
		}
		return
	}
	b.env, b.layout, b.pos = make([]string, 0, len(base)+32), b.layout[:0], make(map[string]int, len(base))
	for _, item := range base {
		name, _, ok := strings.Cut(item, "=")
		if !ok || name == "" {
			continue
		}
		at, ok := b.pos[name]
		if !ok {
			at = len(b.env)
			b.pos[name], b.env = at, append(b.env, "")
		}
		b.env[at], b.layout = item, append(b.layout, baseItem{item[:len(name)+1], at})
	}
	b.base = len(b.env)
}

// Reset drops what the last task added.
func (b *EnvBuilder) Reset() {
	for _, r := range slices.Backward(b.undo) {
		b.env[r.at] = r.item
	}
	b.undo = b.undo[:0]
	clear(b.env[b.base:])
	b.env = b.env[:b.base]
}

// Set gives name a value for this task. The name must not have been set for
// this task before; a name of the base is replaced.
func (b *EnvBuilder) Set(name, value string) {
	b.Add(name + "=" + value)
}

// Add is Set with "NAME=value" in one string, for values that many tasks share.
func (b *EnvBuilder) Add(item string) {
	name, _, ok := strings.Cut(item, "=")
	if !ok || name == "" {
		return
	}
	if at, ok := b.pos[name]; ok {
		b.undo = append(b.undo, replaced{at, b.env[at]})
		b.env[at] = item
		return
	}
	b.env = append(b.env, item)
}

// Lookup returns the value that name has for the current task.
func (b *EnvBuilder) Lookup(name string) (value string, ok bool) {
	if at, ok := b.pos[name]; ok {
		return b.env[at][len(name)+1:], true
	}
	for _, item := range b.env[b.base:] {
		if n, v, _ := strings.Cut(item, "="); n == name {
			return v, true
		}
	}
	return "", false
}

// Env is the environment of the current task, valid until Reset.
func (b *EnvBuilder) Env() []string { return b.env }
