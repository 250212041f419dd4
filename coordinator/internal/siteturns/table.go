// SPDX-License-Identifier: Apache-2.0

package siteturns

import "strings"

const (
	// noSite numbers the tasks whose site is not known. They run in their order, unpaced.
	noSite = 0
	// maxSites bounds the memory of a job. Further sites count as noSite; with so many, one always has a permit.
	maxSites = 1 << 18
)

// Table has the site of each task of a job, in four bytes.
type Table struct {
	names   []string // by number
	numbers map[string]uint32
	ofTask  []uint32
}

// NewTable returns a table without tasks.
func NewTable() *Table { return &Table{names: []string{""}, numbers: map[string]uint32{"": noSite}} }

// Append adds the next task. Its site is empty if it has none.
func (t *Table) Append(site string) {
	number, isKnown := t.numbers[site]
	if !isKnown && len(t.names) < maxSites {
		site = strings.Clone(site) // or it would keep its record
		number = uint32(len(t.names))
		t.numbers[site] = number
		t.names = append(t.names, site)
	}
	t.ofTask = append(t.ofTask, number)
}

// Len is the number of tasks.
func (t *Table) Len() uint64 { return uint64(len(t.ofTask)) }

// SiteOf returns the site of a task; empty: none.
func (t *Table) SiteOf(task uint64) string { return t.names[t.ofTask[task]] }

// HasSites reports whether any task has one.
func (t *Table) HasSites() bool { return len(t.names) > 1 }
