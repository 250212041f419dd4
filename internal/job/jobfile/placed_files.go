// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/job/project"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// canPlaceFiles takes the value of the key `map`.
func canPlaceFiles(m *node) bool {
	isServed := m.get("serve") != nil && m.get("serve").text != "false"
	return !isServed && m.firstOf("shard", "grow") == nil
}

// placeFilesOfLine lets a map that was typed as one line work in copies of the project as it does in the folder.
func placeFilesOfLine(root *node, line *Line) {
	m := root.get("map")
	if !line.IsReusable || m == nil || root.get("workdir") != nil {
		return
	}
	if m.kind != kindMap || m.get("placeFiles") != nil || !canPlaceFiles(m) {
		return
	}
	value := &node{src: root.src, line: 1, col: 1}
	value.resolve("true")
	m.set("placeFiles", value)
	if files := m.get("files"); files != nil && files.src.typed != "" { // the user has not set it
		m.takeKeys("files")
	}
}

// cellVerdict is what a cell says about its column. The greatest one decides.
type cellVerdict int

const (
	namesNoFile cellVerdict = iota
	namesFile
	// mustStay is for what map.files would refuse or replace, although the program is to get it as it is.
	mustStay
)

// judgeCell takes dataset.BuildOptions.IsOutput, which may be nil.
func judgeCell(cell sharding.Value, dir string, isOutput func(abs string) bool) cellVerdict {
	path := cell.String()
	switch kind := dataset.KindOfCell(path); {
	case cell == sharding.Value{}, kind == dataset.NoFile:
		return namesNoFile
	case cell.Kind() != sharding.KindString, kind != dataset.LocalFile, strings.HasPrefix(path, "file:"):
		return mustStay
	case !filepath.IsAbs(path):
		path = filepath.Join(dir, path)
	}
	switch info, err := os.Stat(path); {
	case err != nil || !info.Mode().IsRegular():
		return namesNoFile
	case !dirContains(dir, path) && project.IsSystemPath(path):
		return mustStay
	case isOutput != nil && isOutput(path):
		return namesNoFile
	}
	return namesFile
}

// addPlacedColumns sets map.files to the columns that the job has placeholders for, and that name files.
// It leaves errors to the reading of the table that follows.
func addPlacedColumns(ctx context.Context, spec *volleyv1.JobSpec, options dataset.BuildOptions) {
	m := spec.GetSpace().GetMap()
	if m.GetFormat() == volleyv1.MapFormat_MAP_FORMAT_UNSPECIFIED && strings.Contains(m.GetOver(), "*") {
		return // the files are the records
	}
	trial := proto.CloneOf(spec)
	built, err := dataset.Build(ctx, spec.GetSubmitDir(), trial.GetSpace().GetMap(), options)
	if err != nil {
		return
	}
	defer built.Close() //nolint:errcheck // a temporary file
	set, err := dataset.Open(ctx, trial, built)
	if err != nil || set.HasSamples() || trial.GetSpace().GetMap().GetFormat() == volleyv1.MapFormat_MAP_FORMAT_FILES {
		return
	}
	r := set.NewReader(ctx)
	defer r.Close() //nolint:errcheck // only read
	sc := specScope(trial)
	for _, column := range trial.GetSpace().GetMap().GetData().GetColumns() {
		alias, _ := sc.columns.aliasOf(column)
		alias = cmp.Or(alias, column)
		isUsed := slices.ContainsFunc(textsOf(spec), func(t jobText) bool {
			return strings.Contains(t.text, "{"+column+"}") || strings.Contains(t.text, "{"+alias+"}")
		})
		verdict := namesNoFile
		for i := uint64(0); isUsed && verdict != mustStay && i < set.Records(); i++ {
			point, err := r.Point(i)
			if err != nil || ctx.Err() != nil {
				return
			}
			cell, _ := point.Get(alias)
			verdict = max(verdict, judgeCell(cell, spec.GetSubmitDir(), options.IsOutput))
		}
		if verdict == namesFile {
			m.FileColumns = append(m.FileColumns, column)
			m.FileFolders = append(m.FileFolders, ".")
		}
	}
}

// listPlacedSidecars returns the files that programs look for beside those of the records: see watcher.watchSidecars.
func listPlacedSidecars(pi *programInputs, endings []string) (found []project.Found) {
	set := pi.data.set
	exists := map[string]bool{}
	isListed := map[string]bool{}
	for i := range set.Records() {
		for f := range set.PlacedFiles(i) {
			if dir := filepath.Dir(f.Path); !isListed[dir] {
				isListed[dir] = true
				entries, _ := os.ReadDir(dir) // tasks could not list it either
				for _, e := range entries {
					exists[filepath.Join(dir, e.Name())] = !e.IsDir()
				}
			}
			for _, path := range nameSidecars(f.Path, endings) {
				if exists[path] && !set.IsRecordData(path) {
					found = append(found, project.Found{Path: path, Why: "beside the file of a record", Data: true})
				}
			}
		}
	}
	return found
}
