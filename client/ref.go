// SPDX-License-Identifier: Apache-2.0

package client

import (
	"cmp"
	"strconv"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Ref names a job, or one task of it.
type Ref struct {
	// ID of the job.
	ID string
	// Index of the task, when Child is set.
	Index uint64
	Child bool
	// Rank is set if the task is a rank of a multi-node job.
	Rank bool
}

// String is the form that the API takes: "17", "17:3" or "17#3".
func (r Ref) String() string {
	switch {
	case !r.Child:
		return r.ID
	case r.Rank:
		return r.ID + "#" + strconv.FormatUint(r.Index, 10)
	}
	return r.ID + ":" + strconv.FormatUint(r.Index, 10)
}

// ChildRef returns the reference to an index of a job: a task, a rank, or the
// job itself if it is a single job.
func ChildRef(j *volleyv1.Job, index uint64) Ref {
	return Ref{ID: j.GetId(), Index: index, Child: j.GetArray() || j.GetMultiNode(), Rank: j.GetMultiNode()}
}

// StoredAs returns the job and the position under which nodes and stores keep what a task of a job has left. For a reused
// result these are those of the task that ran.
func StoredAs(job string, task *volleyv1.Child) (storedJob string, position uint64) {
	position = task.GetIndex()
	if task != nil && task.ReusedIndex != nil {
		job = cmp.Or(task.GetReusedFrom(), job)
		position = task.GetReusedIndex()
	}
	if task != nil && task.StoredPosition != nil {
		position = task.GetStoredPosition()
	}
	return job, position
}

func parseRef(s string) (Ref, error) {
	id, index, child, sep := s, "", false, byte(':')
	if at := strings.IndexAny(s, ":#"); at >= 0 {
		id, index, child, sep = s[:at], s[at+1:], true, s[at]
	}
	if id == "" || strings.ContainsAny(id, "* \t\n") {
		return Ref{}, invalid("", "job %q: want an id, id:index, id#rank, or a name", s)
	}
	ref := Ref{ID: id, Child: child, Rank: sep == '#'}
	if child {
		i, err := strconv.ParseUint(index, 10, 64)
		if err != nil || index[0] == '+' {
			what := "index"
			if ref.Rank {
				what = "rank"
			}
			return Ref{}, invalid("", "job %q: %s %q: want a number from 0", s, what, index)
		}
		ref.Index = i
	}
	return ref, nil
}
