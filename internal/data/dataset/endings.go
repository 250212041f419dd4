// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"path"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/table"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	formatAuto    = volleyv1.MapFormat_MAP_FORMAT_UNSPECIFIED
	formatFiles   = volleyv1.MapFormat_MAP_FORMAT_FILES
	formatParquet = volleyv1.MapFormat_MAP_FORMAT_PARQUET
	formatSamples = volleyv1.MapFormat_MAP_FORMAT_WEBDATASET
)

// endingOf returns the extension of a name in lower case, before one of compression.
func endingOf(name string) string {
	name, _ = table.CutCompression(name)
	return strings.ToLower(path.Ext(name))
}

// formatOfEnding returns the format of a table with this name; formatFiles if it names none.
func formatOfEnding(name string) volleyv1.MapFormat {
	if ending := endingOf(name); ending == ".tar" || ending == ".tgz" {
		return formatSamples
	}
	if f := table.DetectFormat(name); f != table.Auto {
		return mapFormats[f]
	}
	return formatFiles
}

// HasEndingOfTable reports whether a map with Map.typed reads the records in a file of this name.
func HasEndingOfTable(name string) bool { return formatOfEnding(name) != formatFiles }

// isNote reports whether a file beside tables of a format only describes them.
func isNote(name string, format volleyv1.MapFormat) bool {
	base := strings.ToUpper(path.Base(name))
	return strings.HasPrefix(base, "README") || strings.HasPrefix(base, "LICENSE") ||
		(format == formatParquet || format == formatSamples) && slices.Contains([]string{".json", ".md", ".yaml", ".crc", ".idx"}, endingOf(name))
}

// formatOfEndings says what the records of some files are. Parquet or tar among other files is an error, and so are
// tables of several formats: neither their rows nor the files are likely to be meant.
func formatOfEndings(over string, files []listedFile) (volleyv1.MapFormat, error) {
	format, example := formatFiles, ""
	for _, f := range files {
		own := formatOfEnding(f.name)
		if format == formatFiles || own == formatParquet || own == formatSamples {
			format, example = own, f.name
		}
	}
	if format == formatFiles { // so are all
		return format, nil
	}
	other := ""
	for _, f := range files {
		switch own := formatOfEnding(f.name); {
		case own == format, isNote(f.name, format):
		case own == formatFiles && format != formatParquet && format != formatSamples:
			return formatFiles, nil
		default:
			other = f.name
		}
	}
	if other != "" {
		return format, overError(over, "the files are of several kinds, such as %s and %s; choose one with a glob, or with `format`", example, other)
	}
	return format, nil
}
