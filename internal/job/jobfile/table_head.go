// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"math"
	"strings"

	"github.com/volley-batch/volley/internal/data/table"
)

// headerType is the type of the key `header`, which `map` and `sweep` have, as they have `skip`.
const headerType = "true | false | list of names"

func checkHeader(d *decoder, n *node, path string) {
	switch {
	case n.kind == kindBool:
		return
	case n.kind != kindList:
		d.errorf(n, path, "names go into a list, as in [id, text]; `skip` leaves out lines above the header",
			"%s must be true, false or a list of names, not %s", path, n.describe())
		return
	case len(n.items) == 0:
		d.errorf(n, path, "name each column, or write `header: false`", "%s is empty", path)
	}
	seen := make(map[string]bool, len(n.items))
	for i, item := range n.items {
		name, ok := d.text(item, indexPath(path, i))
		switch name = strings.TrimSpace(name); {
		case !ok:
		case name == "":
			d.errorf(item, indexPath(path, i), "", "%s is empty", indexPath(path, i))
		case seen[name]:
			d.errorf(item, indexPath(path, i), "", "%s has the name %s twice", path, item.describe())
		}
		seen[name] = true
	}
}

func checkSkip(d *decoder, n *node, path string) { d.integer(n, path, 0, math.MaxInt32) }

// tableHead returns what a valid `map` or `sweep` says about the first lines of its table.
func tableHead(section *node) (h table.Head) {
	if n := section.get("skip"); n != nil {
		h.Skip, _ = n.int64() // checkSkip has read it
	}
	if n := section.get("header"); n != nil {
		h.NoHeader = n.kind == kindList || !n.b
		for _, item := range listItems(n) {
			h.Names = append(h.Names, item.text)
		}
	}
	return h
}

// sheetName returns the `sheet` of a valid `map` or `sweep`; "" if it has none.
func sheetName(section *node) string {
	if n := section.get("sheet"); n != nil {
		return n.text
	}
	return ""
}
