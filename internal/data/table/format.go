// SPDX-License-Identifier: Apache-2.0

package table

import (
	"path"
	"strings"
)

// Format is how a file holds records. The numbers are stored in dialects.
type Format int

// The formats.
const (
	Auto Format = iota
	Lines
	CSV
	TSV
	JSONLines
	JSON // a list of objects
	Parquet
	Workbook   // of Excel; no dialect has it, see ReadSheet
	WebDataset // samples in a tar file
)

func (f Format) String() string {
	if f < Auto || f > WebDataset {
		return "unknown"
	}
	return [...]string{"auto", "lines", "CSV", "TSV", "JSON lines", "JSON", "Parquet", "Excel", "WebDataset"}[f]
}

func (f Format) isDelimited() bool { return f == CSV || f == TSV }

// DetectFormat returns the format that a file's name says, whatever its case and
// before a suffix of compression; Auto if it says nothing.
func DetectFormat(name string) Format {
	name, _ = CutCompression(name)
	switch strings.ToLower(path.Ext(name)) {
	case ".csv":
		return CSV
	case ".tsv", ".tab":
		return TSV
	case ".jsonl", ".ndjson":
		return JSONLines
	case ".json":
		return JSON
	case ".parquet", ".parq", ".pq":
		return Parquet
	case ".xlsx", ".xlsm":
		return Workbook
	}
	return Auto
}

// CutCompression returns a file's name without a suffix of compression, and the method that this names:
// "gzip", "zstd", or "" if there is none.
func CutCompression(name string) (rest, method string) {
	switch ext := path.Ext(name); strings.ToLower(ext) {
	case ".gz", ".gzip", ".bgz":
		return strings.TrimSuffix(name, ext), gzipped.String()
	case ".zst", ".zstd":
		return strings.TrimSuffix(name, ext), zstandard.String()
	}
	return name, ""
}
