// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"iter"
	"path/filepath"
	"strings"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// splitTasks finds the tasks of a map whose records ran in several processes. Each process has a directory,
// and `results --dirs` can name only one.
type splitTasks struct {
	count uint64
	// first is the directory that is listed for the first of them.
	first string
}

// watch passes on the tasks of a job, which have their directories, and counts the split ones.
func (s *splitTasks) watch(d *volleyv1.JobDetail, tasks iter.Seq2[*volleyv1.Child, error]) iter.Seq2[*volleyv1.Child, error] {
	if !sharesProcesses(d.Spec.GetSpace().GetMap()) || d.Spec.GetWorkdir() != "" {
		return tasks
	}
	return func(yield func(*volleyv1.Child, error) bool) {
		for c, err := range tasks {
			// Directories are named INDEX.ATTEMPT, and those of further processes INDEX.ATTEMPT.N. With rows, a
			// later attempt has only the records that were left.
			if dir := c.GetWorkdir(); dir != "" && (strings.Count(filepath.Base(dir), ".") > 1 || len(c.GetAttempts()) > 1 && d.Job.GetRecords().GetHasRows()) {
				if s.count++; s.count == 1 {
					s.first = dir
				}
			}
			if !yield(c, err) {
				return
			}
		}
	}
}

// warning says where the other files are. It is nil if there are no split tasks.
func (s *splitTasks) warning(j *volleyv1.Job) *volleyv1.Finding {
	if s.count == 0 {
		return nil
	}
	index, _, _ := strings.Cut(filepath.Base(s.first), ".")
	others := filepath.Join(filepath.Dir(s.first), index+".*")
	text := fmt.Sprintf("%s of job %s ran in several processes, and dir has only the files of the last. The others are beside it, as in %s, "+
		"with partial files of the processes that failed", render.Plural(s.count, "task"), j.GetId(), others)
	return finding.LeftFilesIncomplete.NewWithRemedy(others, text,
		"to get each record's files once, name them after the record and write them to one directory, with `workdir` or an absolute path")
}

// sharesProcesses reports whether a process of a map may have several records. m may be nil.
func sharesProcesses(m *volleyv1.Map) bool {
	return dataset.HasShards(m) || m.GetShard().GetTargetMs() > 0
}
