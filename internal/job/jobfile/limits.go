// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"math"
	"slices"
	"strings"
	"unicode"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var (
	limitRE     = lazyregexp.New(`^[a-z][a-z0-9-]{0,62}$`)
	dimensionRE = lazyregexp.New(`^([a-z][a-z0-9_-]{0,62}|tokens\.(input|cached|output))$`)
)

const (
	maxLimits = 8
	// maxCost is the largest amount that a limit can count.
	maxCost = 1_000_000_000_000
	// maxKey is the length in bytes of the longest domain name.
	maxKey    = 253
	limitHint = "1 to 63 lower-case letters, digits and '-', starting with a letter; `volley limit ls` lists them"
)

// readLimits reads one limit or a list of them.
func readLimits(d *decoder, n *node, path string, s jobSpec) {
	if n.kind != kindList {
		if u := readLimit(d, n, path); u != nil {
			s.Limits = []*volleyv1.LimitUse{u}
		}
		return
	}
	switch {
	case len(n.items) == 0:
		d.errorf(n, path, "write the name of a limit, or remove the line", "%s is empty", path)
	case len(n.items) > maxLimits:
		d.errorf(n, path, "", "%s has %d entries; the maximum is %d", path, len(n.items), maxLimits)
		return
	}
	for i, it := range n.items {
		u := readLimit(d, it, indexPath(path, i))
		if u == nil {
			continue
		}
		if slices.ContainsFunc(s.Limits, func(o *volleyv1.LimitUse) bool { return o.GetName() == u.GetName() }) {
			d.errorf(it, indexPath(path, i), "a task holds one permit per limit: remove it", "limit %s is listed twice", u.GetName())
			continue
		}
		s.Limits = append(s.Limits, u)
	}
}

// readLimit reads a name, or a mapping with the name, the key of a per-key
// limit, and the task's slots and costs. It returns nil after an error.
func readLimit(d *decoder, n *node, path string) *volleyv1.LimitUse {
	if n.kind != kindMap {
		name, ok := readLimitName(d, n, path)
		if !ok {
			return nil
		}
		return &volleyv1.LimitUse{Name: name}
	}
	u := &volleyv1.LimitUse{}
	named := false
	for _, e := range n.entries {
		key := e.key.text
		at := keyPath(path, key)
		switch {
		case key == "name":
			named = true
			name, ok := readLimitName(d, e.val, at)
			if !ok {
				return nil
			}
			u.Name = name
		case key == "key":
			u.Key = readLimitKey(d, e.val, at)
		case key == "slotsPerTask": // no dimension has capitals
			if v, ok := d.integer(e.val, at, 1, math.MaxUint32); ok && v > 1 {
				u.Quantity = uint32(v)
			}
		case key == "requests":
			d.errorf(e.key, at, "remove it", "requests cannot be set: a task always costs one request")
		case !dimensionRE.MatchString(key):
			d.errorf(e.key, at, "name a dimension of the limit, such as `tokens: 1800`", "%q is not a valid dimension name", clip(key, 60))
		default:
			if v, ok := d.integer(e.val, at, 1, maxCost); ok {
				u.Costs = append(u.Costs, &volleyv1.Cost{Dimension: key, Amount: uint64(v)})
			}
		}
	}
	if !named {
		d.errorf(n, path, "write `{name: llm, tokens: 1800}`: the name of the limit, and what a task costs", "%s has no name", path)
		return nil
	}
	return u
}

func readLimitName(d *decoder, n *node, path string) (string, bool) {
	if n.kind == kindNull {
		d.errorf(n, path, limitHint, "%s has no value", path)
		return "", false
	}
	name, ok := d.text(n, path)
	if ok && !limitRE.MatchString(name) {
		d.errorf(n, path, limitHint, "%s: %q is not a valid limit name", path, clip(name, 60))
		return "", false
	}
	return name, ok
}

// readLimitKey reads the key of a per-key limit. It returns "" after an error.
func readLimitKey(d *decoder, n *node, path string) string {
	const hint = "write the key to count against, such as `key: example.com`, or remove it"
	if n.kind == kindNull {
		d.errorf(n, path, hint, "%s has no value", path)
		return ""
	}
	key, ok := d.text(n, path)
	switch {
	case !ok:
		return ""
	case key == "":
		d.errorf(n, path, hint, "%s is empty", path)
	case len(key) > maxKey:
		d.errorf(n, path, "name the domain, not the whole URL", "%s has %d bytes; the maximum is %d", path, len(key), maxKey)
		return ""
	case strings.ContainsFunc(key, func(r rune) bool { return !unicode.IsGraphic(r) }):
		d.errorf(n, path, hint, "%s: %q contains unprintable characters", path, clip(key, 60))
		return ""
	}
	return key
}
