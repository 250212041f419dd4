// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"bytes"
	"fmt"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func isSameFiles(a, b []*volleyv1.OutputFile) bool {
	return slices.EqualFunc(a, b, func(x, y *volleyv1.OutputFile) bool {
		return x.GetName() == y.GetName() && bytes.Equal(x.GetDigest(), y.GetDigest())
	})
}

// hasSameJobInputs compares what all tasks of two jobs get from other jobs. The files of a map's records are part
// of their identities, provided that both jobs have asked for the same.
func hasSameJobInputs(a, b *volleyv1.JobInputs) bool {
	return isSameFiles(a.GetCommon(), b.GetCommon()) && (len(a.GetTasks())+len(b.GetTasks()) == 0 ||
		slices.EqualFunc(a.GetSources(), b.GetSources(), func(x, y *volleyv1.JobInput) bool {
			return slices.Equal(x.GetFiles(), y.GetFiles()) && x.GetOf() == y.GetOf() && x.GetTo() == y.GetTo()
		}))
}

func jobInputsChange(since uint64) string {
	return fmt.Sprintf("the inputs from another job changed since job %d", since)
}

// TasksWithOtherInputs returns those of the new job's tasks that get other files from other jobs than the earlier
// job's tasks from fromFirst on.
func TasksWithOtherInputs(now, earlier *Job, tasks sharding.Run, fromFirst uint64) StaleTasks {
	stale := StaleTasks{new(sharding.Set), jobInputsChange(earlier.ID)}
	is, was := now.Spec.GetJobInputs().GetTasks(), earlier.Spec.GetJobInputs().GetTasks()
	for i := tasks.First; i < min(tasks.End(), uint64(len(is))); i++ {
		if from := fromFirst + i - tasks.First; from >= uint64(len(was)) || !isSameFiles(is[i].GetFiles(), was[from].GetFiles()) {
			stale.Tasks.Add(i)
		}
	}
	return stale
}
