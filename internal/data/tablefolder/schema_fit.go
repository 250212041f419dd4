// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/parquetpart"
)

// checkAddedParts fails if a job that adds would make the table unreadable with these parts.
func (p *Publisher) checkAddedParts(ctx context.Context, parts []*tablePart) error {
	if !p.options.Adds {
		return nil
	}
	schema, err := p.findCommonSchema(ctx, slices.Concat(p.stayingParts, asParts(p.whole.staying), parts))
	if _, isConflict := errors.AsType[*parquetpart.ConflictError](err); isConflict {
		return fmt.Errorf("the new rows do not fit those that the table has: %w; if it is a column of the source, "+
			"pass a DataFrame or Parquet file with the table's types, or leave the column out of keep=", err)
	}
	if err != nil || schema == nil {
		return err
	}
	for _, changed := range asParts(p.whole.staying) {
		if err := parquetpart.CheckNotWidened(changed.chosen.schema, schema); err != nil {
			return fmt.Errorf("the new rows do not fit %s, which Volley does not rewrite since it was changed: %w; "+
				"to do so, cast the column in that file, or move the file out of the table", changed.chosen.name(), err)
		}
	}
	return checkLetterCase(schema.ColumnPaths(), p.oldColumns)
}

// checkLetterCase fails if two columns differ only in case, unless both are old.
func checkLetterCase(columns []string, isOld map[string]bool) error {
	byLowerCase := map[string]string{}
	for _, name := range columns {
		other, isTaken := byLowerCase[strings.ToLower(name)]
		areOld := isOld[name] && isOld[other]
		if isTaken && other != name && !areOld {
			return fmt.Errorf("the table would have the columns %.200q and %.200q, which Spark and other readers take for one: "+
				"rename the new one, or leave it out of keep=", other, name)
		}
		byLowerCase[strings.ToLower(name)] = name
	}
	return nil
}

// findCommonSchema returns nil if no part has a file. Where types conflict, it looks for files in which the column is blank.
func (p *Publisher) findCommonSchema(ctx context.Context, parts []*tablePart) (*parquetpart.Schema, error) {
	searched := map[string]bool{}
	for {
		schema, err := commonSchema(parts)
		conflict, isConflict := errors.AsType[*parquetpart.ConflictError](err)
		if !isConflict || searched[conflict.Column] {
			return schema, err
		}
		searched[conflict.Column] = true
		files := listMaybeBlank(parts, conflict.Column)
		if err := inParallel(ctx, files, func(f *partFile) error { return f.markIfBlank(ctx, conflict.Column) }); err != nil {
			return nil, err
		}
	}
}

func commonSchema(parts []*tablePart) (common *parquetpart.Schema, err error) {
	seen := map[*parquetpart.Schema]bool{}
	for _, t := range parts {
		if t.chosen != nil && !seen[t.chosen.schema] && err == nil {
			seen[t.chosen.schema] = true
			common, err = parquetpart.CommonSchema(common, t.chosen.schema)
		}
	}
	return common, err
}

// listMaybeBlank returns, once each, the chosen files in which a column has yet to be read.
func listMaybeBlank(parts []*tablePart, column string) (files []*partFile) {
	seen := map[*partFile]bool{nil: true}
	for _, t := range parts {
		if f := t.chosen; !seen[f] && f.schema.MayBeBlank(column) && !slices.Contains(f.filledColumns, column) {
			seen[f] = true
			files = append(files, f)
		}
	}
	return files
}

// markIfBlank lets a column fit any type if it has only NaN, or texts that stand for no value in CSV.
func (f *partFile) markIfBlank(ctx context.Context, column string) error {
	part, err := f.openWithBlanks(ctx)
	if err != nil {
		return err
	}
	defer part.Close()
	switch isBlank, err := part.MarkIfBlank(ctx, column, dataset.IsMissingCell); {
	case err != nil:
		return fmt.Errorf("read %s: %w", f.path, err)
	case isBlank:
		f.blankColumns = append(f.blankColumns, column)
		f.schema = part.Schema()
	default:
		f.filledColumns = append(f.filledColumns, column)
	}
	return nil
}

// openWithBlanks opens a file whose footer was read, with the schema that f has.
func (f *partFile) openWithBlanks(ctx context.Context) (*OpenPart, error) {
	part, err := f.openContent(ctx)
	if err != nil {
		return nil, err
	}
	if part.checksum != f.checksum {
		part.Close()
		return nil, errDamagedPart
	}
	for _, column := range f.blankColumns {
		if _, err := part.MarkIfBlank(ctx, column, dataset.IsMissingCell); err != nil {
			part.Close()
			return nil, err
		}
	}
	return part, nil
}
