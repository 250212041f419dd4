// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"path"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// relativeColumns follow fileColumns in a job that uses one of them: the path of a file below the root of the glob,
// and the folder of that path.
var relativeColumns = []string{"relpath", "reldir"}

// AddRelativeColumns gives the records of a map over files the columns relpath and reldir, if the job has one of
// them as a placeholder. Call it between Build and Open.
func AddRelativeColumns(spec *volleyv1.JobSpec) {
	m := spec.GetSpace().GetMap()
	if m.GetFormat() != volleyv1.MapFormat_MAP_FORMAT_FILES {
		return
	}
	for template := range sharding.Templates(spec) {
		for _, p := range sharding.Placeholders(*template) {
			if p.Kind == sharding.PlaceholderValue && slices.Contains(relativeColumns, p.Name) {
				m.Data.Columns = listFileColumns(m, true)
			}
		}
	}
}

// listFileColumns returns the columns of a map over files.
func listFileColumns(m *volleyv1.Map, hasRelative bool) []string {
	columns := slices.Clone(fileColumns)
	if hasRelative {
		columns = append(columns, relativeColumns...)
	}
	if m.GetIndexColumn() != "" {
		columns = append(columns, m.GetIndexColumn())
	}
	return columns
}

// relativeValues returns the values of relativeColumns for a File.Name. root is from sharding.GlobRoot.
func relativeValues(at location, root, name string) (relpath, reldir string) {
	absolute := func(p string) string {
		if path.IsAbs(p) || at.bucketURL != "" {
			return p
		}
		return path.Join(at.dir, p)
	}
	relpath = strings.TrimPrefix(absolute(name), strings.TrimSuffix(absolute(root), "/")+"/")
	return relpath, path.Dir(relpath)
}
