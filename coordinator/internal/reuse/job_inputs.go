// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/volley-batch/volley/internal/data/litter"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// isSameFiles compares outputs that two jobs get. Litter among them counts only if the new job asks for some by name.
func isSameFiles(now *volleyv1.JobInputs, a, b []*volleyv1.OutputFile) bool {
	isSame := func(x, y *volleyv1.OutputFile) bool {
		return x.GetName() == y.GetName() && bytes.Equal(x.GetDigest(), y.GetDigest())
	}
	if slices.EqualFunc(a, b, isSame) {
		return true
	}
	namesLitter := func(source *volleyv1.JobInput) bool {
		return litter.IsIn(source.GetTo()) || slices.ContainsFunc(source.GetFiles(), litter.IsIn)
	}
	return !slices.ContainsFunc(now.GetSources(), namesLitter) && slices.EqualFunc(withoutLitter(a), withoutLitter(b), isSame)
}

func withoutLitter(files []*volleyv1.OutputFile) []*volleyv1.OutputFile {
	return slices.DeleteFunc(slices.Clone(files), func(f *volleyv1.OutputFile) bool { return litter.IsIn(f.GetName()) })
}

// hasSameJobInputs compares what all tasks of two jobs get from other jobs. The files of a map's records are part
// of their identities, provided that both jobs have asked for the same.
func hasSameJobInputs(now, was *volleyv1.JobInputs) bool {
	if !isSameFiles(now, now.GetCommon(), was.GetCommon()) {
		return false
	}
	return len(now.GetTasks())+len(was.GetTasks()) == 0 || slices.EqualFunc(now.GetSources(), was.GetSources(), func(x, y *volleyv1.JobInput) bool {
		return slices.Equal(x.GetFiles(), y.GetFiles()) && x.GetOf() == y.GetOf() && x.GetTo() == y.GetTo()
	})
}

func jobInputsChange(since uint64) string {
	return fmt.Sprintf("the inputs from another job changed since job %d", since)
}

// TasksWithOtherInputs returns those of the new job's tasks that get other files from other jobs than the earlier
// job's tasks from fromFirst on.
func TasksWithOtherInputs(now, earlier *Job, tasks sharding.Run, fromFirst uint64) StaleTasks {
	stale := StaleTasks{Tasks: new(sharding.Set), Reason: jobInputsChange(earlier.ID)}
	is, was := now.Spec.GetJobInputs().GetTasks(), earlier.Spec.GetJobInputs().GetTasks()
	for i := tasks.First; i < min(tasks.End(), uint64(len(is))); i++ {
		if from := fromFirst + i - tasks.First; from >= uint64(len(was)) || !isSameFiles(now.Spec.GetJobInputs(), is[i].GetFiles(), was[from].GetFiles()) {
			stale.Tasks.Add(i)
		}
	}
	return stale
}
