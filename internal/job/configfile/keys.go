// SPDX-License-Identifier: Apache-2.0

package configfile

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/sharding"
)

// ErrNoKey says that a file lacks a key.
var ErrNoKey = errors.New("no such key")

// maxListedKeys bounds the search for near keys and for aliases, which can multiply the keys of a file.
const maxListedKeys = 100_000

// step leads from a list or mapping to one of its members.
type step struct {
	parent *node
	member
}

// route leads from the top of a document to a value.
type route []step

func (r route) value() *node { return r[len(r)-1].value }

// keyFinder finds the routes that a dotted key can mean.
type keyFinder struct {
	found []route
	// isDeadEnd keeps aliases from multiplying the work.
	isDeadEnd map[searchState]bool
	members   map[*node][]member
}

type searchState struct {
	at   *node
	rest string
}

func newKeyFinder() *keyFinder {
	return &keyFinder{isDeadEnd: map[searchState]bool{}, members: map[*node][]member{}}
}

func (f *keyFinder) find(documents []*node, key string) (route, error) {
	f.found = nil
	for _, root := range documents {
		f.search(root, key, nil)
	}
	switch {
	case len(f.found) == 0:
		return nil, fmt.Errorf("%s: %w", key, ErrNoKey)
	case len(f.found) == 1:
		return f.found[0], nil
	case f.found[0][0].parent != f.found[1][0].parent:
		return nil, fmt.Errorf("%s is in more than one document of the file", key)
	}
	return nil, fmt.Errorf("%s can mean two keys, because one has a dot in its name", key)
}

func (f *keyFinder) search(n *node, key string, above route) {
	state := searchState{n.resolved(), key}
	before := len(f.found)
	if f.isDeadEnd[state] || before > 1 {
		return
	}
	if f.members[state.at] == nil {
		f.members[state.at] = state.at.members()
	}
	for _, m := range f.members[state.at] {
		rest, matches := strings.CutPrefix(key, m.key)
		switch {
		case matches && rest == "":
			f.found = append(f.found, append(slices.Clip(above), step{state.at, m}))
		case matches && rest[0] == '.':
			f.search(m.value, rest[1:], append(slices.Clip(above), step{state.at, m}))
		}
	}
	f.isDeadEnd[state] = len(f.found) == before
}

// keyedNode is a value with one of its dotted keys.
type keyedNode struct {
	key   string
	value *node
}

// listKeys returns the keys of documents, the shortest first.
func listKeys(documents []*node) (all []keyedNode) {
	const longest = 256 // an alias may lie within its own anchor
	add := func(prefix string, n *node) {
		for _, m := range n.resolved().members() {
			all = append(all, keyedNode{prefix + m.key, m.value})
		}
	}
	for _, root := range documents {
		add("", root)
	}
	for i := 0; i < len(all) && len(all) < maxListedKeys; i++ {
		if len(all[i].key) < longest {
			add(all[i].key+".", all[i].value)
		}
	}
	return all
}

// nearKeys returns the keys that a missing one may mean, the likeliest first.
func nearKeys(all []keyedNode, missing string) (near []string) {
	isLike := func(a, b string) bool { return sharding.NearestWord(a, []string{b}) != "" }
	rules := []func(key string) bool{
		func(key string) bool { return sharding.NearestWordWithin(missing, []string{key}, 2) != "" },
		func(key string) bool { return strings.EqualFold(lastPart(key), lastPart(missing)) },
		func(key string) bool { return isLike(lastPart(missing), lastPart(key)) },
	}
	isTaken := map[string]bool{}
	for _, rule := range rules {
		for _, k := range all {
			if !isTaken[k.key] && rule(k.key) {
				isTaken[k.key] = true
				near = append(near, k.key)
			}
		}
	}
	return near
}

func lastPart(key string) string { return key[strings.LastIndexByte(key, '.')+1:] }

// neighborKeys returns the keys in the deepest list or mapping on the way to a missing key.
func neighborKeys(documents []*node, missing string) (keys []string) {
	parents := documents
	prefix := ""
	for _, k := range listKeys(documents) {
		if strings.HasPrefix(missing, k.key+".") && len(k.value.resolved().entries) > 0 {
			parents = []*node{k.value}
			prefix = k.key + "."
		}
	}
	for _, parent := range parents {
		for _, m := range parent.resolved().members() {
			keys = append(keys, prefix+m.key)
		}
	}
	return keys
}

// followerKeys returns the other keys that lead to the value of a key, which is at the end of r.
func followerKeys(all []keyedNode, key string, r route) (keys []string) {
	for _, k := range all {
		if k.key != key && (k.value == r.value() || k.value.target == r.value()) {
			keys = append(keys, k.key)
		}
	}
	return keys
}
