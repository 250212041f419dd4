// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/volley-batch/volley/sharding"
)

const wildcards = `*?[\{`

// keyPattern matches keys as a glob matches paths: `*`, `?` and `[a-z]` within an element, `**` for any
// number of elements, `{a,b}` for either. Wildcards match no leading dot.
type keyPattern struct {
	// scopes hold all matching keys, and may overlap. There is at least one.
	scopes []scope
	// alternatives are the elements of each pattern that the braces expand to.
	alternatives [][]string
	// verbatim are the elements with braces as text; nil: there are no braces to expand.
	verbatim []string
}

// scope is the part of a bucket that is listed for a pattern without braces.
type scope struct {
	// prefix is what all matching keys begin with.
	prefix string
	// flat: no matching key has a slash after the prefix.
	flat bool
	// exact: the prefix is the only matching key.
	exact bool
	// verbatim: it is only for keys with the braces as text, so the user need not be allowed to list it.
	verbatim bool
}

func (p *keyPattern) addScope(pattern string, verbatim bool) {
	end := strings.IndexAny(pattern+"*", `*?[\`)
	rest := pattern[end:]
	s := scope{prefix: pattern[:end], flat: !strings.Contains(rest, "/") && !strings.Contains(rest, "**"), exact: rest == ""}
	if !slices.Contains(p.scopes, s) {
		s.verbatim = verbatim
		p.scopes = append(p.scopes, s)
	}
}

func parsePattern(text string) (*keyPattern, error) {
	expanded, err := sharding.ExpandBraces(text)
	if err != nil {
		return nil, err
	}
	p := &keyPattern{}
	for _, one := range expanded {
		p.addScope(one, false)
		elements := strings.Split(one, "/")
		for i, e := range elements {
			if e != "**" && strings.Contains(e, "**") {
				return nil, errors.New("** must be a whole path element, as in **/*.jpg")
			}
			if elements[i], err = sharding.TranslateGlob(e); err != nil {
				return nil, err
			}
		}
		p.alternatives = append(p.alternatives, elements)
	}
	if len(expanded) > 1 {
		p.addScope(text, true)
		p.verbatim = strings.Split(text, "/")
		for i, e := range p.verbatim {
			if p.verbatim[i], err = sharding.TranslateGlob(e); err != nil {
				p.verbatim = nil // it is a pattern only with the braces expanded
				break
			}
		}
	}
	return p, nil
}

// match reports whether a key matches with the braces expanded, and with them as text.
func (p *keyPattern) match(key string) (expanded, verbatim bool) {
	names := strings.Split(key, "/")
	return slices.ContainsFunc(p.alternatives, func(elements []string) bool { return matchElements(elements, names) }),
		p.verbatim != nil && matchElements(p.verbatim, names)
}

// matchElements keeps the set of positions in the pattern that the names so far lead to. Backtracking
// would take exponential time for `**/a/**/a/**`.
func matchElements(elements, names []string) bool {
	at, next := make([]bool, len(elements)+1), make([]bool, len(elements)+1)
	at[0] = true
	for _, name := range names {
		clear(next)
		hidden := strings.HasPrefix(name, ".")
		for i, e := range elements {
			switch {
			case !at[i]:
			case e == "**":
				at[i+1] = true
				if !hidden {
					next[i], next[i+1] = true, next[i+1] || i == len(elements)-1
				}
			case !hidden || strings.HasPrefix(e, "."):
				if ok, _ := path.Match(e, name); ok { // validated before
					next[i+1] = true
				}
			}
		}
		at, next = next, at
	}
	return at[len(elements)]
}
