// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"fmt"
	"math"

	"github.com/volley-batch/volley/internal/text/indexlist"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	nToN         = volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N
	afterFailure = volleyv1.DependencyType_DEPENDENCY_TYPE_FAILED
	afterStart   = volleyv1.DependencyType_DEPENDENCY_TYPE_STARTED
)

// maxDependsOfScript bounds the dependencies of a batch script, which may name hundreds of jobs. Its format is one
// that has jobLinks.moreSatisfied.
const maxDependsOfScript = 4096

// MaxDepends is how many dependencies a job may have.
func MaxDepends(spec *volleyv1.JobSpec) int {
	if spec.GetBatchScript() != nil {
		return maxDependsOfScript
	}
	return dependsPerWord
}

// IsNewerDependencyType reports whether a Depend of that type needs has_newer_type.
func IsNewerDependencyType(t volleyv1.DependencyType) bool {
	return t == afterFailure || t == afterStart
}

// maxSize is the largest number of tasks: indexes are below 2^63.
const maxSize = 1<<63 - 1

func checkSubmit(jobs *jobTable, limits *Limits, op *journalv1.Submit) error {
	size := op.GetSize()
	if size == 0 || size > maxSize {
		return fmt.Errorf("%w: size %d is not in [1, 2^63-1]", ErrInvalid, size)
	}
	if op.GetSpec().GetName() == "" {
		return fmt.Errorf("%w: the job has no name", ErrInvalid)
	}
	if op.GetSpec().GetCompanion() != nil {
		return fmt.Errorf("%w: companion is set, which only the coordinator may do", ErrInvalid)
	}
	if n := len(op.GetDependsOn()); n > MaxDepends(op.GetSpec()) {
		return fmt.Errorf("%w: dependsOn has %d entries, at most %d are allowed", ErrInvalid, n, MaxDepends(op.GetSpec()))
	}
	if spec := op.GetSpec(); spec.GetFlow() != nil && (spec.GetHeld() || spec.GetNotBefore() != 0) {
		return fmt.Errorf("%w: a flow cannot be held or begin later", ErrInvalid)
	}
	for i, d := range op.GetDependsOn() {
		sequential := d.GetType() == volleyv1.DependencyType_DEPENDENCY_TYPE_SEQUENTIAL
		if sequential && d.GetJob() == 0 {
			continue
		}
		if d.GetHasNewerType() != IsNewerDependencyType(d.GetType()) {
			return fmt.Errorf("dependsOn[%d]: %w: has_newer_type is %v with the type %s", i, ErrInvalid, d.GetHasNewerType(), d.GetType())
		}
		dep := jobs.byID[d.GetJob()]
		if dep == nil || dep.IsCompanion() {
			return fmt.Errorf("dependsOn[%d]: job %d: %w", i, d.GetJob(), ErrNotFound)
		}
		if dep.Spec.GetSpace().GetMap().GetGrow() != nil && (d.Index != nil || d.GetType() == nToN) {
			return fmt.Errorf("dependsOn[%d]: %w: job %d has map.grow, and numbers its tasks as it finds them: wait for it as a whole", i, ErrInvalid, dep.ID)
		}
		if err := checkDeferredDependency(op, d, dep); err != nil {
			return fmt.Errorf("dependsOn[%d]: %w", i, err)
		}
		if d.Index != nil && d.GetIndex() >= dep.Size {
			return fmt.Errorf("dependsOn[%d]: %w: job %d has %d tasks, there is no index %d", i, ErrInvalid, dep.ID, dep.Size, d.GetIndex())
		}
		if d.GetType() == nToN {
			if d.Index != nil {
				return fmt.Errorf("dependsOn[%d]: %w: N_TO_N names a whole job, not one task", i, ErrInvalid)
			}
			if !sharding.HaveSameIndexes(dep.Spec, op.GetSpec()) {
				return fmt.Errorf("dependsOn[%d]: %w: N_TO_N needs two arrays with the same indexes; job %d has %s, this one %s",
					i, ErrInvalid, dep.ID, indexlist.Describe(dep.Indexes(), dep.Size), indexlist.Describe(sharding.IndexesOf(op.GetSpec()), size))
			}
			if dep.Size != size {
				return fmt.Errorf("dependsOn[%d]: %w: N_TO_N needs two arrays of the same size; job %d has %d tasks, this one %d",
					i, ErrInvalid, dep.ID, dep.Size, size)
			}
		}
	}
	if err := checkMultiNodeSubmit(jobs, op); err != nil {
		return err
	}
	if err := checkFlowSubmit(jobs, op); err != nil {
		return err
	}
	if err := checkRecordsSubmit(op); err != nil {
		return err
	}
	if err := cmp.Or(limits.checkUses(op.GetSpec().GetLimits()), checkStartRate(op.GetSpec().GetStartRate())); err != nil {
		return err
	}
	end := uint64(0)
	for i, r := range op.GetReuse() {
		from := jobs.byID[r.GetFromJob()]
		switch {
		case from == nil:
			return fmt.Errorf("reuse[%d]: job %d: %w", i, r.GetFromJob(), ErrNotFound)
		case r.GetFirst() < end, r.GetCount() == 0, r.GetCount() > size, r.GetFirst() > size-r.GetCount():
			return fmt.Errorf("reuse[%d]: %w: run %d+%d of %d", i, ErrInvalid, r.GetFirst(), r.GetCount(), size)
		case r.GetCount() > from.Size, r.GetFromFirst() > from.Size-r.GetCount():
			return fmt.Errorf("reuse[%d]: %w: run %d+%d of job %d with %d tasks", i, ErrInvalid, r.GetFromFirst(), r.GetCount(), from.ID, from.Size)
		case r.GetReread() != nil && r.GetCount() != 1:
			return fmt.Errorf("reuse[%d]: %w: one result for %d tasks", i, ErrInvalid, r.GetCount())
		case len(r.GetMetric()) > 0 && uint64(len(r.GetMetric())) != r.GetCount():
			return fmt.Errorf("reuse[%d]: %w: %d values of the metric for %d tasks", i, ErrInvalid, len(r.GetMetric()), r.GetCount())
		}
		end = r.GetFirst() + r.GetCount()
	}
	if err := checkDrawnPoints(op, end); err != nil {
		return err
	}
	_, err := inheritedRecords(jobs, op)
	return err
}

// checkMultiNodeSubmit is the part of checkSubmit about multi-node jobs and jobs that depend on
// one.
func checkMultiNodeSubmit(jobs *jobTable, op *journalv1.Submit) error {
	m := op.GetSpec().GetMultiNode()
	isSweep := sharding.IsMultiNodeSweep(op.GetSpec())
	if op.GetSpec().GetSweepPoint() != nil {
		return fmt.Errorf("%w: sweep_point is set by the coordinator only", ErrInvalid)
	}
	if isSweep && (!op.GetMultiNodeSweep() || !op.GetArray() || op.GetSize() > sharding.MaxMultiNodePoints) {
		return fmt.Errorf("%w: a sweep of multi-node jobs is an array of at most %d points, and this has %d", ErrInvalid, sharding.MaxMultiNodePoints, op.GetSize())
	}
	if m != nil {
		if err := sharding.CheckRanks(op.GetSpec()); err != nil {
			return fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		if n := sharding.Ranks(m); !isSweep && (op.GetSize() != n || op.GetArray()) {
			return fmt.Errorf("%w: size %d of a multi-node job with %d ranks (array %v)", ErrInvalid, op.GetSize(), n, op.GetArray())
		}
	}
	for i, d := range op.GetDependsOn() {
		dep := jobs.byID[d.GetJob()]
		switch {
		case dep != nil && dep.IsPointJob():
			return fmt.Errorf("dependsOn[%d]: %w", i, errPointJob(dep))
		case m != nil && !isSweep && (d.GetJob() == 0 || d.GetType() == nToN):
			return fmt.Errorf("dependsOn[%d]: %w: the ranks of a multi-node job start together: it can wait for whole jobs only", i, ErrInvalid)
		case dep != nil && dep.multiNode != nil && (d.GetType() == nToN || d.Index != nil):
			return fmt.Errorf("dependsOn[%d]: %w: job %d is a multi-node job: wait for it as a whole", i, ErrInvalid, dep.ID)
		}
	}
	return nil
}

// reuseResults copies the records of tasks that succeeded in an earlier job, which can be
// purged then. A task that has not succeeded there any more, because the job was run again
// since the client planned this one, is left to run.
func reuseResults(jobs *jobTable, j *Job, r *journalv1.Reuse, origins bool) {
	from := jobs.byID[r.GetFromJob()]
	if !mayReuse(j, from, r) {
		return
	}
	done := from.succeededIn(sharding.Run{First: r.GetFromFirst(), Count: r.GetCount()})
	if j.multiNode != nil {
		// All ranks: some were not part of the last attempt, or were stopped at its end.
		done.AddRange(0, from.Size)
	}
	for o := range done.All() {
		src, old := from.recordOf(o)
		i := r.GetFirst() + o - r.GetFromFirst()
		c, n, rec := j.writableRecord(i)
		*rec = old
		rec.setStart(old.start() + from.Created - j.Created) // 0: see ranAt
		rec.setPhase(phaseReused)
		why := from.reasons[old.reason]
		if old.phase() != phaseReused {
			why = reason{status: reasonReused + from.IDString(), detail: from.IDString()}
		}
		if j.reusesDetails {
			copyDetails(j, i, from, o)
			if remark := from.reasons[old.reason].detail; old.phase() != phaseReused && remark != "" {
				why.detail += remarkSeparator + remark
			}
		}
		rec.reason = internSuccess(j, why.status, why.detail, from.findings.resolve(from.reasons[old.reason].findings))
		if origins {
			j.addOrigin(i, from, o, old.phase() != phaseReused)
		}
		if rank, ok := jobs.pointRank(from, o); ok {
			j.points.reused[i] = rank
		}
		c.copyOutput(n, src, uint16(o&(chunkLen-1)))
		if r.GetReread() != nil {
			applyReread(j, i, why, r.GetReread())
		}
		v := math.NaN()
		if len(r.GetMetric()) > 0 {
			v = r.GetMetric()[o-r.GetFromFirst()]
		} else if src != nil && src.metric != nil {
			v = src.metric[o&(chunkLen-1)]
		}
		c.setMetric(n, v)
		if EarlyStopOf(j, i) != nil {
			j.stoppedEarly++
		} else {
			j.updateBest(i, v)
		}
		j.succeeded++
		j.skipped++
	}
}

// mayReuse reports whether the job may reuse results of an earlier one. A multi-node job reuses all
// ranks of another, or none.
func mayReuse(j, from *Job, r *journalv1.Reuse) bool {
	if j.multiNode == nil && from.multiNode == nil {
		return (j.points == nil) == (from.points == nil) && !from.IsFlow()
	}
	haveSameRanks := j.multiNode != nil && from.multiNode != nil && j.Size == from.Size
	takesAll := r.GetFirst() == 0 && r.GetFromFirst() == 0 && r.GetCount() == j.Size
	return haveSameRanks && takesAll && from.HasAllResults()
}
