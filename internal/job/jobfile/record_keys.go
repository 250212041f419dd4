// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"strings"

	"github.com/volley-batch/volley/internal/data/dataset"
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
