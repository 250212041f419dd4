// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"iter"
	"strings"

	"github.com/spf13/pflag"

	"github.com/volley-batch/volley/cmd/internal/usualwords"
	"github.com/volley-batch/volley/internal/data/export"
	"github.com/volley-batch/volley/internal/job/query"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// queryOptions choose, group and order rows of results, in this order.
type queryOptions struct {
	where string
	by    []string
	// merge is query.Grouping.MergesJobs.
	merge bool
	// sort has keys of query.Table.Sort, with commas between them.
	sort string
}

func (o *queryOptions) addFlags(f *pflag.FlagSet) {
	f.StringVar(&o.where, "where", "", "keep the rows of which this `condition` is true, such as 'depth > 2 and opt == \"sgd\"'")
	f.StringSliceVar(&o.by, "by", nil, "make one row for each combination of these `columns`, with count, mean and standard deviation")
}

// needsTable reports whether the rows must be read into a query.Table: the coordinator sorts only by index and metric.
func (o *queryOptions) needsTable() bool {
	return o.where != "" || len(o.by) > 0 || o.sort != "index" && o.sort != query.MetricName
}

// loadTable returns the rows that the options ask for. The table must be closed.
func (o *queryOptions) loadTable(a *app, rows iter.Seq2[*volleyv1.Child, error], kind export.RowKind, metric *volleyv1.Metric) (*query.Table, error) {
	t, err := query.Load(rows, kind, metric)
	if err != nil {
		return nil, err
	}
	return o.applyQuery(a, t)
}

func (o *queryOptions) grouping() query.Grouping {
	return query.Grouping{By: o.by, MergesJobs: o.merge}
}

// applyQuery is loadTable for rows that are loaded. It closes t unless it returns it.
func (o *queryOptions) applyQuery(a *app, t *query.Table) (_ *query.Table, err error) {
	if err := applyWhere(a, t, o.where); err != nil {
		t.Close()
		return nil, err
	}
	keys := strings.Split(o.sort, ",")
	if o.sort == "index" {
		keys = nil // as they come
	}
	if len(o.by) > 0 {
		defer t.Close()
		if t, err = o.grouping().Apply(t); err != nil {
			return nil, fmt.Errorf("--by: %w", err)
		}
		if keys == nil && t.HasMetric() {
			keys = []string{query.MetricName}
		}
	}
	if err := t.Sort(keys...); err != nil {
		t.Close()
		return nil, fmt.Errorf("--sort: %w", err)
	}
	return t, nil
}

// applyWhere keeps the rows of which a condition is true, and says so if there is none. An empty one keeps all.
func applyWhere(a *app, t *query.Table, condition string) error {
	if condition == "" {
		return nil
	}
	hint, err := t.Where(usualwords.TranslateCondition(condition))
	if err == nil && hint != "" {
		fmt.Fprintln(a.err, hint)
	}
	return err
}
