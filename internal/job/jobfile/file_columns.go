// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// readFileColumns reads map.files: a name, a list of names, or a folder for each name.
func readFileColumns(d *decoder, n *node, path string, m *volleyv1.Map) {
	addColumn := func(at *node) {
		name, ok := d.text(at, path)
		if ok && (name == "" || slices.Contains(m.FileColumns, name)) {
			d.errorf(at, path, "such as [image, mask]", "%s: each name must be that of another column", path)
		}
		m.FileColumns = append(m.FileColumns, name)
	}
	switch n.kind {
	case kindMap:
		for _, e := range n.entries {
			addColumn(e.key)
			folder, _ := d.text(e.val, keyPath(path, e.key.text))
			m.FileFolders = append(m.FileFolders, folder)
		}
	case kindList:
		for _, item := range n.items[:min(len(n.items), table.MaxColumns+1)] {
			addColumn(item)
		}
	default:
		addColumn(n)
	}
	if len(m.FileColumns) > table.MaxColumns {
		d.errorf(n, path, "", "%s has more than %d names", path, table.MaxColumns)
	}
}

// filesOption spells map.files for whoever has written the job: in YAML, or as an argument in Python.
type filesOption struct{ isPython bool }

func filesOptionOf(root *node) filesOption {
	run := root.get("run")
	return filesOption{isPython: run != nil && strings.Contains(run.text, functionMain)}
}

func (o filesOption) spellColumns(columns ...string) string {
	names := make([]string, len(columns))
	for i, column := range columns {
		names[i] = o.spellText(column)
	}
	switch list := "[" + strings.Join(names, ", ") + "]"; {
	case !o.isPython:
		return "`files: " + list + "`"
	case len(names) == 1:
		return "files=" + names[0]
	default:
		return "files=" + list
	}
}

func (o filesOption) spellFolder(column, folder string) string {
	pair := "{" + o.spellText(column) + ": " + o.spellText(folder) + "}"
	if o.isPython {
		return "files=" + pair
	}
	return "`files: " + pair + "`"
}

func (o filesOption) spellText(text string) string {
	isOdd := func(r rune) bool {
		return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_", r)
	}
	if o.isPython || text == "" || strings.ContainsFunc(text, isOdd) {
		return strconv.Quote(text)
	}
	return text
}

// warnOfMissingFiles warns of the cells whose records will fail.
func warnOfMissingFiles(r *report, root *node, all []dataset.MissingFiles) {
	for _, m := range all {
		message := fmt.Sprintf("%d of the %d files that the column %q names cannot be found, so their records fail: %s: %s",
			m.Count, m.Cells, clip(m.Column, 60), clip(m.Name, 200), m.Problem)
		remedy := ""
		if m.LacksFolder && m.Count == m.Cells {
			remedy = "if the paths start at another folder than the job's or the table's, write " + filesOptionOf(root).spellFolder(m.Column, "FOLDER")
		}
		r.warn(root.find("map.files").node.location(), finding.ColumnFilesMissing.NewWithRemedy(m.Column, message, remedy))
	}
}
