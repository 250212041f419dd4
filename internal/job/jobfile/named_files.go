// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Limits of the search for cells that name files, which ends with the record that exceeds one.
const (
	maxCellsChecked = 4096
	maxBytesChecked = 4 << 20
	maxFileColumns  = 3 // in the warning
	// In the first maxBareRecords, a cell without a dot or slash is tried too. Few name a file, and each costs a system call.
	maxBareRecords = 256
)

// mediaEndings are those of files that are data for a model, and neither pages nor settings.
var mediaEndings = strings.Fields(".jpg .jpeg .png .gif .webp .bmp .tif .tiff .heic .avif .dcm .wav .mp3 .flac .ogg .opus .m4a .mp4 .mov .avi .mkv .webm .pdf")

func hasMediaEnding(name string) bool {
	return slices.Contains(mediaEndings, strings.ToLower(path.Ext(name)))
}

// warnOfNamedFiles gives one warning for the columns of a map's table that seem to name files, unless the job has
// map.files. A record is known by its cells, so it would count as done after its file has changed.
func warnOfNamedFiles(ctx context.Context, inputs *inputSet, data *mapData, spec *volleyv1.JobSpec, root *node) {
	m := spec.GetSpace().GetMap()
	isSettled := root.get("map").get("files") != nil || m.GetGrow() != nil || m.GetPlacesFiles()
	if isSettled || data == nil {
		return
	}
	if m.GetFormat() == volleyv1.MapFormat_MAP_FORMAT_FILES || data.set.HasSamples() {
		return
	}
	search := namedFileSearch{spec: spec, inputs: inputs, set: data.set, fetchesItself: isCrawler(root)}
	columns, example, isCertain := search.findColumns(ctx, len(m.GetData().GetCopies()) > 0)
	if len(columns) == 0 {
		return
	}
	option := filesOptionOf(root)
	subject := fmt.Sprintf("the column %q names", clip(columns[0], 60))
	if len(columns) > 1 {
		subject = fmt.Sprintf("the columns %.60q name", columns)
	}
	kind := finding.PossibleFileColumn
	if isCertain {
		kind = finding.FileColumnUndeclared
	}
	if dataset.KindOfCell(example) == dataset.WebFile {
		example, _, _ = strings.Cut(example, "?") // the query of a signed URL is a credential
	}
	message := fmt.Sprintf("%s files, such as %s, that do not count as the data of their records", subject, clip(example, 200))
	remedy := fmt.Sprintf("with %s, tasks get them and a changed file runs alone; %s ends this warning", option.spellColumns(columns...), option.spellColumns())
	inputs.report.warn(root.find("map.over").node.location(), kind.NewWithRemedy(columns[0], message, remedy))
}

// namedFileSearch looks at the first records of a table.
type namedFileSearch struct {
	spec   *volleyv1.JobSpec
	inputs *inputSet
	set    *dataset.Set
	// fetchesItself: the program is a crawler.
	fetchesItself bool
}

// findColumns returns those that seem to name files, and a cell of the first. isCertain is isUnwatchedFile for any of them.
func (s namedFileSearch) findColumns(ctx context.Context, isCopied bool) (columns []string, example string, isCertain bool) {
	r := s.set.NewReader(ctx)
	defer func() { _ = r.Close() }() // opened for reading
	if r.HasPieces() {
		r.SkipBulk() // a page of images may be large
	}
	if r.HasPieces() && s.set.IsInS3() && !isCopied {
		return nil, "", false // an unchanged table is not downloaded
	}
	var cells, bytes int
	for i := uint64(0); i < s.set.Records() && cells < maxCellsChecked && bytes < maxBytesChecked; i++ {
		var fields map[string]any
		record, err := r.AppendJSON(nil, i)
		if err != nil {
			break // tasks report it
		}
		_ = json.Unmarshal(record, &fields) // a number out of range leaves the other fields
		cells += len(fields)
		bytes += len(record)
		for _, column := range slices.Sorted(maps.Keys(fields)) {
			text, _ := fields[column].(string)
			if len(columns) == maxFileColumns || slices.Contains(columns, column) || !s.seemsToNameFile(i, text) {
				continue
			}
			if len(columns) == 0 {
				example = text
			}
			columns = append(columns, column)
			isCertain = isCertain || s.isUnwatchedFile(i, column, text)
		}
	}
	return columns, example, isCertain
}

func (s namedFileSearch) seemsToNameFile(record uint64, text string) bool {
	kind := dataset.KindOfCell(text)
	switch {
	case !mayBePath(text):
		return false
	case kind == dataset.S3Object:
		return path.Ext(text) != "" && !strings.ContainsAny(text, "*{")
	case kind == dataset.WebFile:
		text, _, _ = strings.Cut(text, "?")
		return hasMediaEnding(text) && !s.fetchesItself
	case record >= maxBareRecords && !strings.ContainsAny(text, "./"):
		return false
	}
	return slices.ContainsFunc(s.pathsOfCell(record, text), s.isRecordData)
}

// pathsOfCell returns the files on this machine that a cell may mean.
func (s namedFileSearch) pathsOfCell(record uint64, text string) []string {
	switch {
	case filepath.IsAbs(text):
		return []string{filepath.Clean(text)}
	case s.set.IsInS3():
		return []string{filepath.Join(s.inputs.base, text)}
	}
	return []string{filepath.Join(s.inputs.base, text), filepath.Join(s.set.FolderOf(record), text)}
}

// isUnwatchedFile reports whether a cell names a file on this machine that is neither an input nor written by the job.
func (s namedFileSearch) isUnwatchedFile(record uint64, column, text string) bool {
	if !strings.ContainsAny(text, "./") {
		return false // a bare word may be the name of a file by chance
	}
	if s.set.Records() <= maxVariants && IsPassedToProgram(s.spec, specScope(s.spec).aliasOf(column)) {
		return false // the search for inputs has seen what the command does with each cell
	}
	return slices.ContainsFunc(s.pathsOfCell(record, text), func(file string) bool {
		return s.isRecordData(file) && !s.isInput(file) && !s.inputs.outputs.looksLikeOutput(file)
	})
}

func (s namedFileSearch) isInput(file string) bool {
	return s.inputs.items[file] != nil || s.inputs.inWatchedDirectory(file)
}

// isRecordData is false for an output, and for an input that may well count for the whole job, such as a script or its settings.
func (s namedFileSearch) isRecordData(file string) bool {
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		return false
	}
	return !s.inputs.outputs.isOutput(file) && (!s.isInput(file) || hasMediaEnding(file))
}
