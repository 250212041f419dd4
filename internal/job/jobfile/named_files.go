// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Limits of the search for cells that name files, which ends with the record that exceeds one.
const (
	maxCellsChecked = 4096
	maxBytesChecked = 4 << 20
	maxFileColumns  = 3 // warnings
	// In the first maxBareRecords, a cell without a dot or slash is tried too. Few name a file, and each costs a system call.
	maxBareRecords = 256
)

// warnOfNamedFiles warns of the columns of a map's table that name files which are not inputs. A record is
// known by its cells, so it would count as done after its file has changed. It looks at the first records.
func warnOfNamedFiles(ctx context.Context, inputs *inputSet, data *mapData, m *volleyv1.Map, root *node) {
	if data == nil || m.GetFormat() == volleyv1.MapFormat_MAP_FORMAT_FILES || data.set.HasSamples() {
		return
	}
	r := data.set.NewReader(ctx)
	defer func() { _ = r.Close() }() // opened for reading
	if r.HasPieces() {
		r.SkipBulk() // a page of images may be large
	}
	if r.HasPieces() && data.set.IsInS3() {
		return // an unchanged table is not downloaded
	}
	warned := map[string]bool{}
	for i, cells, bytes := uint64(0), 0, 0; i < data.set.Records() && cells < maxCellsChecked && bytes < maxBytesChecked; i++ {
		var fields map[string]any
		record, err := r.AppendJSON(nil, i)
		if err != nil {
			return // tasks report it
		}
		_ = json.Unmarshal(record, &fields) // a number out of range leaves the other fields
		cells, bytes = cells+len(fields), bytes+len(record)
		for _, column := range slices.Sorted(maps.Keys(fields)) {
			value := fields[column]
			if list, ok := value.([]any); ok && len(list) > 0 {
				value = list[0]
			}
			word, _ := value.(string)
			if warned[column] || len(warned) == maxFileColumns || !mayBePath(word) || i >= maxBareRecords && !strings.ContainsAny(word, "./") {
				continue
			}
			file := filepath.Clean(word)
			if !filepath.IsAbs(file) {
				file = filepath.Join(inputs.base, file)
			}
			if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() || inputs.items[file] != nil || inputs.inWatchedDirectory(file) {
				continue
			}
			warned[column] = true
			effect := "changing them does not rerun their records"
			if !inputs.inPlace && !filepath.IsAbs(word) {
				effect = "tasks may not have them, and " + effect
			}
			hint := "map over a glob of the files, or use --fresh after a change"
			if rel := relOrAbs(inputs.jobDir(), file); inputs.contains(file) {
				hint = fmt.Sprintf("if tasks read them, write `inputs: [%q]`, or map over a glob of the files", filepath.ToSlash(filepath.Join(filepath.Dir(rel), "*"+filepath.Ext(rel))))
			}
			inputs.report.warn(root.find("map.over").node.diag("map.over",
				fmt.Sprintf("the column %q names files, such as %s, that are not watched: %s", clip(column, 60), clip(word, 200), effect), hint))
		}
	}
}
