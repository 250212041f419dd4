// SPDX-License-Identifier: Apache-2.0

package score

import (
	"cmp"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// MaxListedValues bounds the values of metric.per whose best tasks a job's description or summary names.
const MaxListedValues = 100

// IsPerValue reports whether tasks rank only among those with the same values of metric.per.
func IsPerValue(m *volleyv1.Metric) bool { return len(m.GetPer()) > 0 }

// ValueOf returns the value of metric.per for a task with these Child.params: a JSON object with those of the
// parameters that the task has. Without metric.per it is empty, so all tasks have one value.
func ValueOf(m *volleyv1.Metric, params string) string {
	if !IsPerValue(m) {
		return ""
	}
	members, _ := rows.AppendMembers(nil, params) // a task whose point is not drawn yet has none
	var parts []string
	for _, name := range m.GetPer() {
		if i := slices.IndexFunc(members, func(m rows.Member) bool { return rows.Unquote(m.Key) == name }); i >= 0 {
			parts = append(parts, members[i].Key+":"+members[i].Value)
		}
	}
	return "{" + strings.Join(parts, ",") + "}"
}

// SplitByValue divides a ranking into one for each value. They are in the order of their lowest positions, such as
// the indexes of tasks, so that the values come as the sweep lists them.
func SplitByValue[T any](ranking []T, describe func(T) (value string, position uint64)) [][]T {
	type part struct {
		items []T
		first uint64
	}
	var parts []*part
	byValue := map[string]*part{}
	for _, item := range ranking {
		value, position := describe(item)
		p := byValue[value]
		if p == nil {
			p = &part{first: position}
			byValue[value] = p
			parts = append(parts, p)
		}
		p.items = append(p.items, item)
		p.first = min(p.first, position)
	}
	slices.SortStableFunc(parts, func(a, b *part) int { return cmp.Compare(a.first, b.first) })
	split := make([][]T, len(parts))
	for i, p := range parts {
		split[i] = p.items
	}
	return split
}

// RankCounter numbers the tasks of a ranking within their values. It is not safe for concurrent use.
type RankCounter struct {
	metric *volleyv1.Metric
	counts map[string]uint64
}

// NewRankCounter takes a metric that may be nil.
func NewRankCounter(m *volleyv1.Metric) RankCounter { return RankCounter{m, map[string]uint64{}} }

// Next returns the rank, from 1, of the next task of the ranking.
func (c RankCounter) Next(task *volleyv1.Child) uint64 {
	value := ValueOf(c.metric, task.GetParams())
	c.counts[value]++
	return c.counts[value]
}

// Shorten returns about room tasks of a ranking: equally many of each value, and at least the best of each.
func Shorten(m *volleyv1.Metric, ranking []*volleyv1.Child, room int) (short []*volleyv1.Child) {
	parts := SplitByValue(ranking, func(c *volleyv1.Child) (string, uint64) { return ValueOf(m, c.GetParams()), 0 })
	for _, part := range parts[:min(len(parts), MaxListedValues)] {
		short = append(short, part[:min(len(part), max(room/len(parts), 1))]...)
	}
	return short
}
