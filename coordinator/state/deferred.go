// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"fmt"
	"path"
	"strings"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// checkDeferredDependency refuses to pair or name tasks that are not known yet. d is a dependency of op on dep.
func checkDeferredDependency(op *journalv1.Submit, d *journalv1.Depend, dep *Job) error {
	isTaskwise := d.GetType() == nToN || d.Index != nil
	switch hasNoRecordsYet := dep.Spec.GetDeferred().GetRecords() != nil && dep.records == nil; {
	case d.GetType() == nToN && op.GetSpec().GetDeferred() != nil:
		return fmt.Errorf("%w: N_TO_N starts tasks one by one, and this job is only complete when its dependencies have ended", ErrInvalid)
	case hasNoRecordsYet && isTaskwise:
		return fmt.Errorf("%w: job %d has not read its records yet, so its tasks are not known: depend on the whole job", ErrInvalid, dep.ID)
	case dep.Spec.GetDeferred().GetBestPoints() > 0 && isTaskwise:
		return fmt.Errorf("%w: job %d has not chosen its points yet, so its tasks are not known: depend on the whole job", ErrInvalid, dep.ID)
	}
	return nil
}

// checkCompletion is what an entry that completes the deferred job j needs beside checkSubmit.
func checkCompletion(jobs *jobTable, j *Job, op *journalv1.Submit) error {
	size := op.GetSize()
	if op.GetSpec().GetDeferred().GetRecords().GetWhyEmpty() != "" {
		size = 0
	}
	switch spec := op.GetSpec(); {
	case !j.Live() || j.failed > 0:
		return fmt.Errorf("%w: job %d has failed or was cancelled", ErrConflict, j.ID)
	case j.UnsatisfiedDependencies() > 0:
		return fmt.Errorf("%w: job %d still waits for its dependencies", ErrConflict, j.ID)
	case spec.GetDeferred() != nil && size > 0:
		return fmt.Errorf("%w: the spec that completes job %d is deferred itself", ErrInvalid, j.ID)
	case spec.GetName() != j.Name(), spec.GetQueue() != j.Spec.GetQueue(), spec.GetGroup() != j.Spec.GetGroup(),
		op.GetArray() != j.Array, (spec.GetMultiNode() == nil) != (j.Spec.GetMultiNode() == nil):
		return fmt.Errorf("%w: job %d must keep its name, queue, group and kind", ErrInvalid, j.ID)
	}
	for _, id := range j.dependents {
		dependent := jobs.byID[id]
		if dependent == nil {
			continue
		}
		for _, d := range dependent.depends {
			if d.GetJob() == j.ID && (d.GetType() == nToN && size != j.Size || d.Index != nil && d.GetIndex() >= size) {
				return fmt.Errorf("%w: it has %d tasks now, and job %d depends on single ones of the %d that it had at its submit: submit both again",
					ErrConflict, size, id, j.Size)
			}
		}
	}
	return nil
}

// pathsOfRecords returns the paths that the companion of a deferred map looks at, each up to its first wildcard.
func pathsOfRecords(spec *volleyv1.JobSpec) (paths []string) {
	if spec.GetDeferred().GetRecords() == nil && spec.GetDeferred().GetProbe() == nil {
		return nil
	}
	add := func(dir, name string) {
		if wildcard := strings.IndexAny(name, "*?[{"); wildcard >= 0 {
			name = name[:wildcard] + "*"
		}
		if !path.IsAbs(name) {
			name = path.Join(dir, name)
		}
		paths = append(paths, name)
	}
	if spec.GetDeferred().GetRecords() != nil {
		add(spec.GetSubmitDir(), spec.GetSpace().GetMap().GetOver())
	}
	for _, w := range spec.GetProvenance().GetWatched() {
		if !w.GetCopied() {
			add(cmp.Or(spec.GetLayout().GetStartDir(), spec.GetSubmitDir()), w.GetPath())
		}
	}
	return paths
}
