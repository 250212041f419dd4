// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// readStartWith reads a list, a path or a job.
func readStartWith(d *decoder, n *node, path string, s *volleyv1.Sweep) {
	const hint = "write a list such as [{lr: 0.01}], the path of a table, or {job: search, best: 3}"
	switch {
	case n.kind == kindMap && n.firstOf(fieldKeys(bestOfJobFields)...) == nil:
		d.errorf(n, path, hint, "%s is a mapping that names no job", path)
	case isBestOfJob(n):
		readBestOfJob(d, n, path)
	case len(listItems(n)) > 0:
		s.StartPoints = readListedPoints(d, n, path, true)
	case n.kind == kindList:
		d.errorf(n, path, "remove it", "%s is empty", path)
	case !isPathOfPoints(n):
		d.errorf(n, path, hint, "%s cannot be %s", path, n.describe())
	}
}

func isPathOfPoints(n *node) bool { return n != nil && n.kind == kindString && n.text != "" }

// keyOfGivenPoints returns the key of a valid sweep that has its given points, if it has any.
func keyOfGivenPoints(root *node) string {
	for _, key := range []string{"startWith", "file"} {
		if root.get("sweep").get(key) != nil {
			return key
		}
	}
	return "points"
}

// readsPointsAtLoad reports whether a job is a sweep with points that are not in its text.
func readsPointsAtLoad(root *node) bool {
	sweep := root.get("sweep")
	return sweep.get("file") != nil || isPathOfPoints(sweep.get("startWith")) || isBestOfJob(sweep.get(keyOfGivenPoints(root)))
}

// joinGivenPoints makes the columns of the given points fit the parameters of a sweep. It returns false after
// reporting an error.
func joinGivenPoints(r *report, root *node, sw *volleyv1.Sweep) bool {
	switch {
	case sw.GetStartPoints() != nil:
		return nameStartColumns(r, root, sw)
	case sw.GetTable() != nil && len(sw.GetParams()) > 0:
		return nameCrossedColumns(r, root, sw)
	}
	return true
}

// nameCrossedColumns gives columns and parameters their aliases, which depend on each other.
func nameCrossedColumns(r *report, root *node, sw *volleyv1.Sweep) bool {
	columns := sharding.WrittenColumns(sw.GetTable())
	written := sharding.WrittenNames(sw)
	for _, key := range root.get("sweep").get("params").keys() {
		isSame := func(column string) bool { return strings.EqualFold(column, key.text) }
		if i := slices.IndexFunc(columns, isSame); i >= 0 {
			r.errorf(key, keyPath("sweep.params", key.text), "remove it from one of them", "%q is in sweep.params, and the points of sweep.%s have %q too",
				clip(key.text, 60), keyOfGivenPoints(root), clip(columns[i], 60))
			return false
		}
	}
	aliases, err := sharding.ColumnAliases(written)
	if err != nil {
		r.errorf(root.get("sweep").get("params"), "sweep.params", "", "sweep.params: %v", err)
		return false
	}
	setColumnNames(sw.GetTable(), aliases[:len(columns)], columns)
	for n, p := range sw.GetParams() {
		p.Name = aliases[len(columns)+n]
		p.WrittenName = ""
		if name := written[len(columns)+n]; name != p.Name {
			p.WrittenName = name
		}
	}
	return true
}

// nameStartColumns gives each column of the start points the alias of its parameter.
func nameStartColumns(r *report, root *node, sw *volleyv1.Sweep) bool {
	columns := sharding.WrittenColumns(sw.GetStartPoints())
	params := sharding.WrittenNames(sw)
	var aliases []string
	for _, name := range columns {
		at, path := findStartColumn(root.get("sweep").get("startWith"), name)
		switch i := slices.Index(params, name); {
		case i < 0:
			hint := "the parameters: " + clip(strings.Join(params, ", "), 200)
			if near := sharding.NearestWord(name, params); near != "" {
				hint = fmt.Sprintf("did you mean %q?", near)
			}
			r.errorf(at, path, hint, "unknown key %q in sweep.startWith: sweep.params has no such parameter", clip(name, 60))
		case sw.GetParams()[i].GetRepeat() > 0:
			r.errorf(at, path, "remove it from the start points", "sweep.startWith: %q is a repeat, and each point runs with all its values", clip(name, 60))
		default:
			aliases = append(aliases, sw.GetParams()[i].GetName())
		}
	}
	if len(aliases) < len(columns) {
		return false
	}
	setColumnNames(sw.GetStartPoints(), aliases, columns)
	return true
}

// findStartColumn returns the first key of that name in a list of points, or else startWith itself.
func findStartColumn(startWith *node, name string) (at *node, path string) {
	for i, point := range listItems(startWith) {
		if e := point.entry(name); e != nil {
			return e.key, keyPath(indexPath("sweep.startWith", i), name)
		}
	}
	return startWith, "sweep.startWith"
}

func setColumnNames(t *volleyv1.Table, aliases, written []string) {
	t.Columns = aliases
	t.Headers = nil
	if !slices.Equal(aliases, written) {
		t.Headers = written
	}
}
