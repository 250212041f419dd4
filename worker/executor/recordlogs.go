// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
)

// recordLogs names the write-ahead files of the tasks of maps; see package records. It is safe for
// concurrent use.
type recordLogs struct {
	dir   string
	epoch uint64
	made  atomic.Uint64 // names so far
	// found are the files of earlier agents, the oldest first. It does not change.
	found []recordLog
}

// recordLog is a write-ahead file of an earlier agent.
type recordLog struct {
	lease, index, epoch, number uint64
	path                        string
	// resumed: its task is adopted, and continues the file.
	resumed bool
}

const (
	recordLogName = "%d-%d-%d-%d"
	// warmSuffix ends the name of the file of a warm program's task. Its process is never adopted.
	warmSuffix = ".warm"
)

// openRecordLogs lists the files in dir. adopted is sorted by slot, then by start.
func openRecordLogs(dir string, epoch uint64, adopted []*Adopted) (*recordLogs, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	l := &recordLogs{dir: dir, epoch: epoch}
	for _, e := range entries {
		f := recordLog{path: filepath.Join(dir, e.Name())}
		if _, err := fmt.Sscanf(e.Name(), recordLogName, &f.lease, &f.index, &f.epoch, &f.number); err != nil {
			continue
		}
		// Sscanf alone would take a user's 2024-01-02-03.csv too.
		if strings.TrimSuffix(e.Name(), warmSuffix) == fmt.Sprintf(recordLogName, f.lease, f.index, f.epoch, f.number) {
			l.found = append(l.found, f)
		}
	}
	slices.SortFunc(l.found, func(a, b recordLog) int {
		return cmp.Or(cmp.Compare(a.epoch, b.epoch), cmp.Compare(a.number, b.number))
	})
	for i, x := range adopted {
		lastOfSlot := i+1 == len(adopted) || adopted[i+1].Slot != x.Slot
		if f := l.newestOf(x); f != nil && lastOfSlot && !strings.HasSuffix(f.path, warmSuffix) {
			f.resumed = true
		}
	}
	return l, nil
}

// newPath returns a path that no other run of the task has.
func (l *recordLogs) newPath(t *Task) string {
	path := l.dir + "/" + fmt.Sprintf(recordLogName, t.Lease, t.Index, l.epoch, l.made.Add(1))
	if t.Spec.GetSpace().GetMap().GetServe() {
		path += warmSuffix
	}
	return path
}

// newestOf returns the newest file of an adopted task; nil: it has none.
func (l *recordLogs) newestOf(x *Adopted) *recordLog {
	for i := len(l.found) - 1; i >= 0; i-- {
		if f := &l.found[i]; f.lease == x.Lease && f.index == x.TaskIndex {
			return f
		}
	}
	return nil
}
