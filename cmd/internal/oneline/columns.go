// SPDX-License-Identifier: Apache-2.0

package oneline

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

var columnNumberRE = lazyregexp.New(`^[1-9]\d*$`)

// numberColumns gives {1} and {2} the names that a table without a header has for them.
func numberColumns(c *command) {
	newNames := map[string]string{}
	for _, name := range c.listPlaceholders() {
		if columnNumberRE.MatchString(name) {
			newNames[name] = "_" + name
		}
	}
	c.renamePlaceholders(newNames)
}

// tableDialect is what --colsep says about a table.
type tableDialect struct {
	separator string
	hasHeader bool
}

// chooseDialect takes the first row for a header only if the command names a column otherwise than by its number.
func chooseDialect(separator string, used []string) (tableDialect, error) {
	character, err := table.ParseDelimiter(separator)
	if err != nil {
		return tableDialect{}, fmt.Errorf(`--colsep %s: want one character, such as , or ' ' or '\t'; to join runs of spaces, pipe the lines through tr -s ' '`, sharding.ShellQuote(separator))
	}
	isNamed := func(name string) bool { return name[0] != '_' || !columnNumberRE.MatchString(name[1:]) }
	return tableDialect{separator: string(rune(character)), hasHeader: slices.ContainsFunc(listFields(used), isNamed)}, nil
}

// addSettings makes the job map over the table at path, and returns its columns as far as they can be read.
func (d tableDialect) addSettings(ctx context.Context, j *Job, typed, path string) (columns []string) {
	// In TSV, a quote that opens no proper cell is text.
	m := &volleyv1.Map{Over: path, Format: volleyv1.MapFormat_MAP_FORMAT_TSV}
	setRecords(j, typed, path, "tsv")
	if d.separator != "\t" {
		m.Delimiter = d.separator
		j.addSetting("--colsep", "map.delimiter", strconv.Quote(d.separator))
	}
	j.addSetting("--colsep", "map.header", strconv.FormatBool(d.hasHeader))
	j.addSetting(typed, "map.files", "[]")
	columns, err := readColumns(ctx, m, table.Head{NoHeader: !d.hasHeader})
	if err != nil { // the loader says why
		return []string{"_1"}
	}
	return columns
}

// readColumns returns the placeholders of a table's columns.
func readColumns(ctx context.Context, m *volleyv1.Map, head table.Head) ([]string, error) {
	built, err := dataset.Build(ctx, ".", m, dataset.BuildOptions{Head: head, CopyBytes: -1})
	if err != nil {
		return nil, err
	}
	return placeholdersOfColumns(m.GetData().GetColumns()), built.Close()
}

// placeholdersOfColumns has the alias for each column whose name means something else in braces.
func placeholdersOfColumns(columns []string) []string {
	names := slices.Clone(columns)
	aliases, _ := sharding.ColumnAliases(columns) // checked when the table was read
	for i, alias := range aliases {
		if strings.Trim(columns[i], "0123456789") == "" || strings.ContainsAny(columns[i], "{}:") {
			names[i] = alias
		}
	}
	return names
}
