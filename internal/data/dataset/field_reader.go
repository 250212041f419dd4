// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/table"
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
