// SPDX-License-Identifier: Apache-2.0

package export

import (
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/volley-batch/volley/internal/data/table"
)

// Format is how results are written.
type Format string

// The formats.
const (
	Table   Format = "table"
	CSV     Format = "csv"
	TSV     Format = "tsv"
	JSON    Format = "json"
	YAML    Format = "yaml"
	JSONL   Format = "jsonl"
	Parquet Format = "parquet"
	XLSX    Format = "xlsx"
	// Markdown and LaTeX have the columns and cells of Table.
	Markdown Format = "markdown"
	LaTeX    Format = "latex"
)

// FormatNames lists the formats for a user.
const FormatNames = "table, json, yaml, csv, tsv, jsonl, parquet, xlsx, markdown, latex"

// ParseFormat checks the value of -o.
func ParseFormat(s string) (Format, error) {
	if !slices.Contains(strings.Split(FormatNames, ", "), s) {
		return "", fmt.Errorf("output format %q: want one of %s", s, FormatNames)
	}
	return Format(s), nil
}

// IsBinary reports whether the format is no text.
func (f Format) IsBinary() bool { return f == Parquet || f == XLSX }

// IsMarkup reports whether the format is a table for a document.
func (f Format) IsMarkup() bool { return f == Markdown || f == LaTeX }

// hasHeader reports whether each row has a cell in each column.
func (f Format) hasHeader() bool { return f != JSON && f != YAML && f != JSONL }

// nestsObjects reports whether an object is one value, and not a column for each of its members.
func (f Format) nestsObjects() bool { return f == JSONL || f == Parquet }

// unwrittenExtensions are those of formats that a text table must not pass for.
var unwrittenExtensions = strings.Fields(`.xls .xlsm .xlsb .ods .arrow .feather .orc .avro .db .sqlite .sqlite3 .duckdb
	.h5 .hdf5 .npy .npz .pkl .pickle .rds .mat .xml .html .pdf .zip .tar .7z .bz2 .xz .lz4`)

// FormatOfFile returns the format that a file's name says, before a suffix of compression: Table if it says
// nothing, and an error if it names a format that is not written.
func FormatOfFile(name string) (Format, error) {
	name, _ = table.CutCompression(name)
	switch table.DetectFormat(name) {
	case table.CSV:
		return CSV, nil
	case table.TSV:
		return TSV, nil
	case table.JSONLines:
		return JSONL, nil
	case table.JSON:
		return JSON, nil
	case table.Parquet:
		return Parquet, nil
	case table.Workbook:
		if strings.EqualFold(filepath.Ext(name), ".xlsx") { // Excel refuses one that is called .xlsm
			return XLSX, nil
		}
	default:
	}
	switch ext := strings.ToLower(filepath.Ext(name)); {
	case ext == ".yaml" || ext == ".yml":
		return YAML, nil
	case ext == ".md" || ext == ".markdown":
		return Markdown, nil
	case ext == ".tex":
		return LaTeX, nil
	case slices.Contains(unwrittenExtensions, ext):
		return "", fmt.Errorf("results are not written as %s: name the file .csv, .tsv, .jsonl, .json, .yaml, .parquet, .xlsx, .md or .tex, or choose with -o", ext)
	}
	return Table, nil
}

// compressFor returns a writer to w that compresses as the name of the file says. Closing it does not close w.
func compressFor(name string, w io.Writer) (io.WriteCloser, error) {
	switch _, method := table.CutCompression(name); method {
	case "gzip":
		return gzip.NewWriter(w), nil
	case "zstd":
		return zstd.NewWriter(w)
	}
	return plainWriter{w}, nil
}

type plainWriter struct{ io.Writer }

func (plainWriter) Close() error { return nil }
