// SPDX-License-Identifier: Apache-2.0

package partrows

import (
	"context"
	"errors"
	"slices"

	"github.com/volley-batch/volley/internal/data/parquetpart"
	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/internal/data/table"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var errStopped = errors.New("no more rows are wanted")

// Layout says where WithValues puts the columns of a row.
type Layout uint8

const (
	// FieldsAsParams puts those that are named like fields of the records into Child.Params, and the others into
	// Child.Output. A record without a row keeps the fields that the table has too.
	FieldsAsParams Layout = iota
	// FieldsAsBoth also puts the first kind into Child.Output, since the program may have changed them.
	FieldsAsBoth
	// OutputOnly leaves Child.Params as it is. Child.Output gets all columns that do not repeat it.
	OutputOnly
)

// WithValues gives the entries of SplitRecords the values of their rows.
func WithValues(ctx context.Context, t *Table, listing Listing, layout Layout) Listing {
	return func(yield func(*volleyv1.Child, error) bool) {
		v := &jsonValues{fields: t.fields, keptFields: map[string]bool{}, layout: layout}
		w := &window{table: t, newReader: v.newReader, visit: func(entry *volleyv1.Child, row []byte) error {
			v.setValues(entry, string(row))
			if !yield(entry, nil) {
				return errStopped
			}
			return nil
		}}
		if err := w.visitAll(ctx, listing); err != nil && !errors.Is(err, errStopped) {
			yield(nil, err)
		}
	}
}

// jsonValues turns rows into the params and the output of entries.
type jsonValues struct {
	// keptFields are those fields of the records that the parts so far have too.
	fields, keptFields map[string]bool
	layout             Layout
	members            []rows.Member // a buffer
}

func (v *jsonValues) newReader(p *parquetpart.Part) (rowReader, error) {
	source := table.Source{Name: "a part", Data: &blockCache{file: p.Content()}, Size: p.Content().Size()}
	r, err := table.Reopen(source, table.Dialect{Format: table.Parquet}) // it holds nothing but memory
	if err != nil {
		return nil, err
	}
	for _, name := range r.Columns() {
		if v.fields[name] {
			v.keptFields[name] = true
		}
	}
	return func(position uint64) ([]byte, error) {
		if err := r.Seek(p.FirstRowInContent() + position); err != nil {
			return nil, err
		}
		return r.Next()
	}, nil
}

func (v *jsonValues) setValues(entry *volleyv1.Child, row string) {
	isKept := func(m rows.Member) bool { return v.keptFields[rows.Unquote(m.Key)] }
	if row == "" {
		if len(v.keptFields) > 0 && v.layout != OutputOnly {
			v.members, _ = rows.AppendMembers(v.members[:0], entry.GetParams()) // a record that waits has none
			entry.Params = rows.JoinMembers(v.members, isKept)
		}
		return
	}
	v.members, _ = rows.AppendMembers(v.members[:0], row) // the reader has written it
	if v.layout == OutputOnly {
		params, _ := rows.AppendMembers(nil, entry.GetParams())
		entry.Output = rows.JoinMembers(v.members, func(m rows.Member) bool { return !slices.Contains(params, m) })
		return
	}
	entry.Params, entry.ParamTypes = rows.JoinMembers(v.members, isKept), new("")
	entry.Output = rows.JoinMembers(v.members, func(m rows.Member) bool { return v.layout == FieldsAsBoth || !isKept(m) })
}
