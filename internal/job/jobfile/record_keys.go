// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func readKeyColumns(d *decoder, n *node, path string, m *volleyv1.Map) {
	if n.kind == kindString {
		m.KeyColumns = []string{n.text}
	} else {
		m.KeyColumns = readColumnNames(d, n, path)
	}
}

func readIndexColumn(d *decoder, n *node, path string, m *volleyv1.Map) {
	name, ok := d.text(n, path)
	isName := n.kind != kindBool && name != "" && name == strings.TrimSpace(name)
	if ok && !isName {
		d.errorf(n, path, "such as `indexColumn: row`", "%s must be the name of a new column", path)
	}
	m.IndexColumn = name
}

// checkRecordKeys reports map.key and map.indexColumn where they cannot work.
func checkRecordKeys(r *report, spec *volleyv1.JobSpec, root *node) {
	m := spec.GetSpace().GetMap()
	if len(m.GetKeyColumns()) > 0 && !spec.GetResults().GetWrittenByTasks() {
		r.errorf(root.get("map").get("key"), "map.key", "add `results: {to: FOLDER, writer: tasks}`, or remove it", "map.key is for a table that the tasks write")
	}
	if why := dataset.WhyNoIndexColumn(m); why != "" {
		r.errorf(root.get("map").get("indexColumn"), "map.indexColumn", "remove one of them", "map.indexColumn %s", why)
	}
}

// keptColumnsOf returns the columns that the tasks of a map copy into their table; nil if that is up to the program.
// A warm program is taken to keep what volley.items does.
func keptColumnsOf(spec *volleyv1.JobSpec, o Options) *dataset.KeptColumns {
	if o.KeptColumns == nil && spec.GetResults().GetWrittenByTasks() && spec.GetSpace().GetMap().GetServe() {
		return &dataset.KeptColumns{}
	}
	return o.KeptColumns
}

// warnOfAmbiguity warns that rows cannot be joined to their records, unless a is nil.
func warnOfAmbiguity(r *report, root *node, a *dataset.Ambiguity, isPython bool) {
	if a != nil {
		r.warn(root.find("map.over").node.location(), WarnOfAmbiguity(a, isPython))
	}
}

// WarnOfAmbiguity returns nil if a is.
func WarnOfAmbiguity(a *dataset.Ambiguity, isPython bool) *volleyv1.Finding {
	if a == nil {
		return nil
	}
	msg := "the rows cannot be joined to their records, since no column of the source is kept"
	if len(a.Kept) > 0 {
		msg = fmt.Sprintf("the rows cannot be joined to their records: the kept columns (%s) are equal for records %d and %d, counted from 0",
			clip(strings.Join(a.Kept, ", "), 200), a.Records[0], a.Records[1])
	}
	if a.Values != "" {
		msg += ", which have " + a.Values
	}
	hint := finding.RowsNotJoinable.Remedy
	switch {
	case isPython && a.Remedy != nil:
		names := slices.Concat(a.Kept, a.Remedy)
		for i, name := range names {
			names[i] = strconv.Quote(name)
		}
		hint = fmt.Sprintf(`write keep=[%s], or add index_column="row" for the position of each record`, strings.Join(names, ", "))
	case isPython:
		hint = `add index_column="row" for the position of each record`
	case a.Remedy != nil:
		hint = fmt.Sprintf("add %s to `columns`, or %s", strings.Join(a.Remedy, " and "), hint)
	}
	return finding.RowsNotJoinable.NewWithRemedy("", msg, hint)
}
