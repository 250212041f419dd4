// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/sharding"
)

// fieldReader reads columns of a data set that is being built, also those that its tasks do not get.
type fieldReader struct {
	cursor tableCursor
	fields []table.Field
}

// read returns the fields of a record, valid until the next call. They include those of the cursor's view.
func (r *fieldReader) read(record uint64) ([]table.Field, error) {
	if x := r.cursor.set.index; r.cursor.set.isFiles() {
		r.fields = appendFileNameFields(r.fields[:0], x.bucketURL, x.files.at(int(record)).name)
		return r.fields, nil
	}
	raw, err := r.cursor.read(record)
	if err != nil {
		return nil, err
	}
	r.fields, err = r.cursor.dialect.Fields(r.fields[:0], raw)
	r.fields = appendMissing(r.fields, r.cursor.partitions)
	return r.fields, err
}

// hashColumns calls yield with a hash of the columns of the cursor's view, for each of some records.
func (r *fieldReader) hashColumns(run sharding.Run, yield func(record, hash uint64) error) error {
	hasher := keyHasher{columns: r.cursor.view.Columns}
	if r.cursor.set.hasFormat(table.Parquet) {
		return r.hashParquetColumns(run, &hasher, yield)
	}
	for record := run.First; record < run.End(); record++ {
		fields, err := r.read(record)
		if err != nil {
			return err
		}
		if err := yield(record, hasher.hashFields(fields).sum); err != nil {
			return err
		}
	}
	return nil
}

// hashParquetColumns is hashColumns without JSON, which is slow for lists. The run must begin with a file.
func (r *fieldReader) hashParquetColumns(run sharding.Run, hasher *keyHasher, yield func(record, hash uint64) error) error {
	c := &r.cursor
	for record := run.First; record < run.End(); {
		if err := c.open(c.set.index.fileOf(record)); err != nil {
			return err
		}
		ofPartitions := hasher.hashFields(c.partitions).sum
		_, err := c.r.HashRecords(func(h table.HashedRecord) error {
			if record == run.End() {
				return io.EOF
			}
			record++
			return yield(record-1, h.Hash+ofPartitions)
		})
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
	}
	return nil
}

// listPresent returns those of some columns that the cursor's view has of a record.
func (r *fieldReader) listPresent(record uint64, columns []string) []string {
	fields, _ := r.read(record) // it has none then
	return slices.DeleteFunc(slices.Clone(columns), func(name string) bool {
		return !slices.ContainsFunc(fields, func(f table.Field) bool { return f.Name == name })
	})
}

// describeValues returns some columns of a record for a message, such as `id=7, kind="cat"`.
func (r *fieldReader) describeValues(record uint64, columns []string) string {
	const maxShown = 5
	fields, err := r.read(record)
	if err != nil {
		return "values that cannot be read again"
	}
	var parts []string
	for _, name := range columns[:min(len(columns), maxShown)] {
		switch i := slices.IndexFunc(fields, func(f table.Field) bool { return f.Name == name }); {
		case i < 0 || len(keyText(fields[i])) == 0:
			parts = append(parts, fmt.Sprintf("no %.60s", name))
		case fields[i].Kind == table.Text:
			parts = append(parts, fmt.Sprintf("%.60s=%.60q", name, fields[i].Value))
		default:
			parts = append(parts, fmt.Sprintf("%.60s=%.60s", name, fields[i].Value))
		}
	}
	return strings.Join(parts, ", ")
}

func (r *fieldReader) close() { _ = r.cursor.close() } // opened for reading
