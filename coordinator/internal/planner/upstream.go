// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/internal/reuse"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// describeDependency returns a dependency on a job or on one task of it, without its results.
func describeDependency(st *state.State, job uint64, task *uint64, kind volleyv1.DependencyType) reuse.Dependency {
	d := reuse.Dependency{ID: job, PairsTasks: kind == volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N}
	d.WholeJob = !d.PairsTasks && task == nil
	if j := st.Job(job); j != nil {
		d.Spec = j.Spec
		d.Started, d.Stopped = timesOf(j)
	}
	return d
}

// IdentifyResults returns a digest that is equal for two jobs if one has reused all results of the other, and has no more.
func IdentifyResults(st *state.State, job uint64) []byte {
	digest, _ := identifyResults(st, job, nil, false)
	return digest
}

// identifyResults returns a digest of the tasks that have produced the results of a job or of one task of it,
// or will, and when the last of them was produced. With inOrder, the digest also covers which index has which.
// Its cost grows with the runs of reused tasks.
func identifyResults(st *state.State, job uint64, task *uint64, inOrder bool) (digest []byte, completeAt int64) {
	j := st.Job(job)
	var numbers []uint64
	if task != nil {
		producer, at := producerOf(st, j, *task)
		return digestOfNumbers([]uint64{producer.Job, producer.Index}), at
	}
	own := sharding.NewSet(sharding.Run{Count: j.Size})
	producers := map[uint64]*sharding.Set{job: own}
	for run, from := range j.ReusedRuns() {
		own.RemoveRange(run.First, run.Count)
		if producers[from.Job] == nil {
			producers[from.Job] = new(sharding.Set)
		}
		producers[from.Job].AddRange(from.Index, run.Count)
		if inOrder && from.Index != run.First {
			numbers = append(numbers, run.First, run.Count, from.Job, from.Index)
		}
	}
	if j.State() != succeeded {
		completeAt = reuse.Never
	} else if j.Started != 0 { // also after a rerun of reused tasks
		completeAt = j.Stopped
	}
	for _, id := range slices.Sorted(maps.Keys(producers)) {
		if producers[id].Empty() {
			continue
		}
		numbers = producers[id].AppendPacked(append(numbers, id, uint64(producers[id].Runs())))
		if producer := st.Job(id); producer != nil {
			_, stopped := timesOf(producer)
			completeAt = max(completeAt, stopped)
		}
	}
	if j.RecordCounts().GetGrowing() {
		numbers = append(numbers, job) // it may yet get tasks of its own
	}
	return digestOfNumbers(append(numbers, j.RecordCounts().GetTotal())), completeAt
}

// hasWrittenRecords reports whether the newest file of a map's records was written by the last job that has run
// for the results of j.
func hasWrittenRecords(st *state.State, j *state.Job, spec *volleyv1.JobSpec) bool {
	changedAt, over := spec.GetProvenance().GetRecordsChangedAt(), spec.GetSpace().GetMap().GetOver()
	if changedAt == 0 {
		return false
	}
	writer := j.ID
	if j.Started == 0 {
		writer = 0
		for _, from := range j.ReusedRuns() {
			writer = max(writer, from.Job)
		}
	}
	if !path.IsAbs(over) {
		over = path.Join(spec.GetSubmitDir(), over)
	}
	d := describeDependency(st, writer, nil, volleyv1.DependencyType_DEPENDENCY_TYPE_WHOLE)
	return d.MayHaveWritten(over, changedAt) && changedAt >= d.Spec.GetProvenance().GetWatchedAt()
}

func digestOfNumbers(numbers []uint64) []byte {
	var b []byte
	for _, n := range numbers {
		b = binary.AppendUvarint(b, n)
	}
	sum := sha256.Sum256(b)
	return sum[:16]
}

// producerOf returns the task that has produced the result of task i, or will, and when it began to; 0: its
// job was removed.
func producerOf(st *state.State, j *state.Job, i uint64) (producer state.TaskRef, at int64) {
	if j.TakenOver(i) {
		from, ok := j.RanBy(i)
		if !ok {
			return state.TaskRef{Job: j.ID, Index: i}, j.Created
		}
		if j, i = st.Job(from.Job), from.Index; j == nil {
			return from, 0
		}
	}
	after, ok := j.SuccessStartedAfter(i)
	if !ok {
		return state.TaskRef{Job: j.ID, Index: i}, reuse.Never
	}
	return state.TaskRef{Job: j.ID, Index: i}, j.Created + after
}

// dependencyWarnings names the dependencies of a new job that are of another project, and those, direct or not,
// that were computed before a job on which they depend was run again. A job that is named by its id is taken as it is.
func dependencyWarnings(st *state.State, who request.Caller, now *reuse.Job) (warnings []*volleyv1.Finding) {
	var open []uint64
	for _, d := range now.Dependencies {
		isNamed := slices.ContainsFunc(now.Spec.GetDependsOn(), func(named *volleyv1.Dependency) bool { return named.GetJobId() == d.Spec.GetName() })
		if isNamed {
			open = append(open, d.ID)
		}
		isComparable := isNamed && now.Spec.GetProvenance() != nil && who.Owns(st.Job(d.ID))
		if isComparable && !request.HomesOf(st, who).ShareProject(d.Spec, now.Spec) {
			text := fmt.Sprintf("%s is job %d, from the folder %s", d.Spec.GetName(), d.ID, d.Spec.GetSubmitDir())
			warnings = append(warnings, finding.DependencyOfOtherProject.New(d.Spec.GetName(), text))
		}
	}
	seen := map[uint64]bool{}
	for ; len(open) > 0 && len(seen) < maxDependents; open = open[1:] {
		j := st.Job(open[0])
		if j == nil || seen[j.ID] || !who.Owns(j) {
			continue
		}
		seen[j.ID] = true
		had := factsOf(st, j)
		for _, d := range newJobFacts(st, who, &volleyv1.JobSpec{
			DependsOn: j.Spec.GetDependsOn(), SubmitDir: j.Spec.GetSubmitDir(), Provenance: &volleyv1.Provenance{Project: j.Spec.GetProvenance().GetProject()},
			Firing: request.FiringOf(st, j.Spec), // the runs of later days do not outdate it
		}).Dependencies {
			if d.Spec.GetName() == j.Name() && j.Spec.GetSpace().GetSweep() != nil { // a search that starts with its own best points
				continue
			}
			open = append(open, d.ID)
			if had.KnowsDependencies() && !had.HadResultsOf(d) {
				warnings = append(warnings, finding.DependencyOutdated.New(j.Name(), fmt.Sprintf("%s (job %d) is older than the results of %s (job %d), on which it depends",
					j.Name(), j.ID, d.Spec.GetName(), d.ID)))
			}
		}
	}
	return warnings
}

// taskPairs are count tasks of the new job from first on, and as many of an earlier job from fromFirst on.
type taskPairs struct{ first, count, fromFirst uint64 }

// pairsPerView is how many pairs of tasks one view compares.
const pairsPerView = 1 << 14

// unpairedTasks returns those of the new tasks that depend on another result of d than the earlier ones did.
func unpairedTasks(ctx context.Context, eng request.Engine, d reuse.Dependency, earlier *reuse.Job, tasks taskPairs) (*sharding.Set, error) {
	unpaired := new(sharding.Set)
	if tasks.first == tasks.fromFirst && earlier.HadResultsOf(d) {
		return unpaired, nil
	}
	unpaired.AddRange(tasks.first, tasks.count)
	for done := uint64(0); done < min(tasks.count, maxEarlierPoints); done += pairsPerView {
		if err := eng.View(ctx, func(st *state.State) {
			upstream := st.Job(d.ID)
			for n := done; upstream != nil && n < min(tasks.count, done+pairsPerView); n++ {
				producer, at := producerOf(st, upstream, tasks.first+n)
				if hadResult(st, earlier, tasks.fromFirst+n, producer, at) {
					unpaired.Remove(tasks.first + n)
				}
			}
		}); err != nil {
			return nil, err
		}
	}
	return unpaired, nil
}

// hadResult reports whether task i of a job was paired with the result that a task began to produce at that time.
func hadResult(st *state.State, j *reuse.Job, i uint64, producer state.TaskRef, at int64) bool {
	if !j.KnowsDependencies() {
		return j.BeganAfter(at)
	}
	return at <= j.Stopped && slices.ContainsFunc(j.Dependencies, func(d reuse.Dependency) bool {
		had := state.TaskRef{Job: d.ID, Index: i}
		if upstream := st.Job(d.ID); upstream != nil {
			had, _ = producerOf(st, upstream, i)
		}
		return d.PairsTasks && had == producer
	})
}
