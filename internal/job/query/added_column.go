// SPDX-License-Identifier: Apache-2.0

package query

import (
	"iter"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// WithColumn adds a reported value to the tasks whose indexes are in values.
func WithColumn(tasks iter.Seq2[*volleyv1.Child, error], name string, values map[uint64]float64) iter.Seq2[*volleyv1.Child, error] {
	return func(yield func(*volleyv1.Child, error) bool) {
		for task, err := range tasks {
			if value, hasValue := values[task.GetIndex()]; hasValue && err == nil {
				output := objectBuilder(strings.TrimSuffix(strings.TrimPrefix(task.GetOutput(), "{"), "}"))
				output.addCell(name, Cell(sharding.FloatValue(value).AppendJSON(nil)))
				task.Output = output.String()
			}
			if !yield(task, err) {
				return
			}
		}
	}
}
