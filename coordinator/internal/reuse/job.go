// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"bytes"
	"cmp"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/volley-batch/volley/internal/job/builtin"
	"github.com/volley-batch/volley/internal/job/ownfiles"
	"github.com/volley-batch/volley/internal/job/provenance"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Never is the time of what has not happened yet.
const Never = math.MaxInt64

// Job is what a comparison needs of a job. Times are in Unix milliseconds.
type Job struct {
	ID   uint64
	Spec *volleyv1.JobSpec
	// Size is the number of tasks.
	Size uint64
	// Started and Stopped are Never until then.
	Created, Started, Stopped int64
	Succeeded                 bool
	// HasResults: a task has succeeded. Reuses: some results are those of earlier jobs.
	HasResults, Reuses bool
	Dependencies       []Dependency
	// Dependents are the jobs that depend on it, directly or not. What they write came after its results,
	// and is no more its input than what it writes itself.
	Dependents []*Job
	// IsKeptDespiteEdits says that the new job continues this one with the newest code of their schedule.
	IsKeptDespiteEdits bool
	// IsLive says that it has neither ended nor been cancelled.
	IsLive bool
	// Reads are the records of what its results come from, for reads.MergeAll.
	Reads []*volleyv1.Reads
	// NodeFacts are what the nodes of its own attempts had.
	NodeFacts []*volleyv1.NodeFact
	// Setups are the digests of those with which its tasks would run now. Only new and live jobs have them.
	Setups []string
	// Steps is the same for all jobs of one comparison.
	Steps OtherSteps

	// recordedPaths sets these.
	paths  map[string]*volleyv1.WatchedPath
	inputs map[string]*volleyv1.Input
}

// OtherSteps are the jobs that have run for the other steps of a job's flow, in any of its runs. They only explain
// changes of paths: whether their results matter is the flow's business.
type OtherSteps struct {
	// Before are of the steps that it follows, which may write its input. What the Rest write is not its input.
	Before, Rest []Dependency
}

// Dependency is a job, or a task of it, on whose results another depends.
type Dependency struct {
	ID uint64
	// Spec is nil if the job was removed.
	Spec *volleyv1.JobSpec
	// PairsTasks is set for N_TO_N, and WholeJob if no task starts before that job has ended.
	PairsTasks, WholeJob bool
	// MadeRecords says that the records of the new job, a map, are its rows or files that it has written.
	MadeRecords bool
	// GivesOnlyFiles says that the new job takes outputs of it, which count by their content, and nothing else.
	GivesOnlyFiles bool
	// Digest identifies the results; nil: not known any more.
	Digest []byte
	// Started and Stopped are those of that job. CompleteAt is when the last of the results was produced.
	Started, Stopped, CompleteAt int64
	// Created is set for OtherSteps.
	Created int64
}

const (
	// startLagMS is how much later than the start of its first task a job may count as started.
	startLagMS = 1000
	// fileClockTickMS is how much earlier than it happened a file system may date a change.
	fileClockTickMS = 10
)

// earliestStart is a time before which no task of the job ran.
func (j *Job) earliestStart() int64 {
	if j.Started == Never {
		return Never
	}
	at := max(j.Created, j.Started-startLagMS)
	for _, d := range j.Dependencies {
		if d.WholeJob && d.Spec != nil && d.Stopped <= j.Started {
			at = max(at, d.Stopped)
		}
	}
	return at
}

// mayHaveWritten reports whether a task of the job may have changed a path at that time.
func (j *Job) mayHaveWritten(path string, at int64) bool {
	return j.wasRunning(at) && !j.dependencyMayHaveWritten(path, at)
}

// wasRunning reports whether a task of the job may have run at the time that a file system has noted.
func (j *Job) wasRunning(at int64) bool {
	start := j.earliestStart()
	if j.Spec.GetProvenance() != nil && start != Never { // it has recorded what was there before
		start -= fileClockTickMS
	}
	return start < at && at <= j.Stopped
}

// hasMade reports whether a path had no files at the job's submit, and got its oldest while the job ran.
func (j *Job) hasMade(w *volleyv1.WatchedPath) bool {
	at := w.GetCreatedAt()
	if len(w.GetDigest()) == 0 || !j.wasRunning(at) || len(j.recordedPaths()[w.GetPath()].GetDigest()) > 0 {
		return false
	}
	// Beside a dependency, what all tasks name is the job's unless it was there before the first began.
	return !j.dependencyMayHaveWritten(w.GetPath(), at) || j.pairsTasks() && len(w.GetTasks()) == 0 && at >= j.Started
}

// MayBeWrittenByDependency reports whether a dependency may write a path of the job after its state was recorded.
func (j *Job) MayBeWrittenByDependency(path string) bool {
	abs := provenance.AbsolutePath(j.Spec, path)
	stepWrites := func(d Dependency) bool {
		return d.Stopped > j.Spec.GetProvenance().GetWatchedAt() && d.writesTo(abs, false)
	}
	return slices.ContainsFunc(j.Steps.Before, stepWrites) || slices.ContainsFunc(j.Dependencies, func(d Dependency) bool {
		if d.CompleteAt <= j.Spec.GetProvenance().GetWatchedAt() {
			return false
		}
		p, written := d.Spec.GetProvenance(), d.Spec.GetWorkdir() != "" && provenance.IsWithin(abs, d.Spec.GetWorkdir())
		for _, w := range p.GetWatched() {
			named := provenance.AbsolutePath(d.Spec, w.GetPath())
			if provenance.Ignores([]string{named}, abs) && looksLikeOutput(p, w) {
				return true
			}
			written = written && named != abs
		}
		return written
	})
}

// looksLikeOutput reports whether a job more likely writes one of its watched paths than reads it.
func looksLikeOutput(p *volleyv1.Provenance, w *volleyv1.WatchedPath) bool {
	return w.GetMayWrite() || len(w.GetDigest()) == 0 || slices.Contains(p.GetOutputs(), w.GetPath())
}

// otherStepHasWritten reports whether the last change of a path was while another step ran that writes to it.
// A step before the job counts only if both write there, as to a common log.
func (j *Job) otherStepHasWritten(w *volleyv1.WatchedPath) bool {
	abs, at := provenance.AbsolutePath(j.Spec, w.GetPath()), w.GetChangedAt()
	hasWritten := func(d Dependency) bool { return d.wasRunning(at) && d.writesTo(abs, w.GetAlwaysInput()) }
	if slices.ContainsFunc(j.Steps.Before, hasWritten) {
		return w.GetMayWrite()
	}
	return slices.ContainsFunc(j.Steps.Rest, hasWritten)
}

// writesTo reports whether the job seems to write to a path or, unless exactly is set, above it or in it.
func (d Dependency) writesTo(abs string, exactly bool) bool {
	p := d.Spec.GetProvenance()
	return slices.ContainsFunc(p.GetWatched(), func(w *volleyv1.WatchedPath) bool {
		named := provenance.AbsolutePath(d.Spec, w.GetPath())
		matches, _ := filepath.Match(named, abs) // a path need not be a valid pattern
		return looksLikeOutput(p, w) && (matches || !exactly && overlap(abs, named))
	})
}

// overlap reports whether one of two absolute paths or globs is the other, or lies in it.
func overlap(a, b string) bool {
	return provenance.Ignores([]string{a}, b) || provenance.Ignores([]string{b}, a)
}

// dependentHasMade is hasMade for the job's dependents that name the path.
func (j *Job) dependentHasMade(w *volleyv1.WatchedPath) bool {
	return slices.ContainsFunc(j.Dependents, func(d *Job) bool { return d.hasMade(w) && d.recordedPaths()[w.GetPath()] != nil })
}

// dependentHasWritten reports whether the last change of a path was while a dependent ran whose output it is.
func (j *Job) dependentHasWritten(w *volleyv1.WatchedPath) bool {
	return slices.ContainsFunc(j.Dependents, func(d *Job) bool {
		return d.mayHaveWritten(w.GetPath(), w.GetChangedAt()) &&
			(d.hasMade(w) || d.recordedPaths()[w.GetPath()].GetMayWrite() || slices.Contains(d.Spec.GetProvenance().GetOutputs(), w.GetPath()))
	})
}

// dependencyMayHaveWritten reports whether a dependency that names a path, or works in it, was running at that time.
func (j *Job) dependencyMayHaveWritten(path string, at int64) bool {
	abs := provenance.AbsolutePath(j.Spec, path)
	mayHaveWritten := func(d Dependency) bool { return d.MayHaveWritten(abs, at) }
	return slices.ContainsFunc(j.Dependencies, mayHaveWritten) || at <= j.Created && slices.ContainsFunc(j.Steps.Before, mayHaveWritten)
}

// wasRunning is Job.wasRunning.
func (d Dependency) wasRunning(at int64) bool {
	return max(d.Started-startLagMS, d.Created-fileClockTickMS) <= at && at <= d.Stopped
}

// MayHaveWritten reports whether the job names an absolute path or glob, or works in it, and was running at that time.
func (d Dependency) MayHaveWritten(abs string, at int64) bool {
	if d.Spec == nil || !d.wasRunning(at) {
		return false
	}
	if dir := d.Spec.GetWorkdir(); dir != "" && provenance.IsWithin(abs, dir) {
		return true
	}
	return slices.ContainsFunc(d.Spec.GetProvenance().GetWatched(), func(w *volleyv1.WatchedPath) bool {
		return overlap(abs, provenance.AbsolutePath(d.Spec, w.GetPath()))
	})
}

// recordedPaths returns the job's inputs and watched paths by name. Inputs that are not watched have no times.
func (j *Job) recordedPaths() map[string]*volleyv1.WatchedPath {
	if j.paths != nil {
		return j.paths
	}
	j.paths, j.inputs = map[string]*volleyv1.WatchedPath{}, map[string]*volleyv1.Input{}
	for _, in := range j.Spec.GetInputs() {
		if !sharding.IsEmptyDir(in) && !isExtra(in) {
			name := sharding.InputName(in)
			j.inputs[name] = in
			j.paths[name] = &volleyv1.WatchedPath{Path: name, Digest: sharding.InputIdentity(in), AlwaysInput: true, Copied: in.GetExternal() == ""}
		}
	}
	for _, w := range j.Spec.GetProvenance().GetWatched() {
		j.paths[w.GetPath()] = w
	}
	return j.paths
}

// hasInput reports whether a path is among JobSpec.inputs.
func (j *Job) hasInput(path string) bool {
	return j.recordedPaths()[path] != nil && j.inputs[path] != nil
}

// hasSameInput reports whether a path is among the inputs of both jobs, with one identity.
func (j *Job) hasSameInput(now *Job, path string) bool {
	return j.hasInput(path) && now.hasInput(path) && bytes.Equal(sharding.InputIdentity(j.inputs[path]), sharding.InputIdentity(now.inputs[path]))
}

// recordsLike reports whether the job's client has looked at the same paths in the same way as now's has,
// so that their records can be compared.
func (j *Job) recordsLike(now *Job) bool {
	p := j.Spec.GetProvenance()
	return p.GetWatchedAt() != 0 && slices.Equal(p.GetIgnore(), now.Spec.GetProvenance().GetIgnore())
}

// changedDependency returns a dependency of now whose results are not those that j had. Pairs of tasks
// and records are left to the caller.
func (j *Job) changedDependency(now *Job) (Dependency, bool) {
	recordsAreFinal := j.Spec.GetProvenance().GetRecordsAreFinal() && now.Spec.GetProvenance().GetRecordsAreFinal()
	for _, d := range now.Dependencies {
		countsByRecord := d.MadeRecords && recordsAreFinal
		if !d.PairsTasks && !countsByRecord && !d.GivesOnlyFiles && !j.HadResultsOf(d) {
			return d, true
		}
	}
	return Dependency{}, false
}

// HadResultsOf reports whether the job has worked with all results that d stands for, and no others. If its
// own dependencies do not say, results count that were complete before it began.
func (j *Job) HadResultsOf(d Dependency) bool {
	if !j.KnowsDependencies() {
		return j.BeganAfter(d.CompleteAt)
	}
	return d.CompleteAt <= j.Stopped && slices.ContainsFunc(j.Dependencies, func(had Dependency) bool { return bytes.Equal(had.Digest, d.Digest) })
}

// KnowsDependencies reports whether the results of any dependency of the job can still be identified.
func (j *Job) KnowsDependencies() bool {
	return slices.ContainsFunc(j.Dependencies, func(d Dependency) bool { return d.Digest != nil })
}

// BeganAfter reports whether the job has run, and only after that time.
func (j *Job) BeganAfter(at int64) bool { return j.Started != Never && at <= j.Started }

// inheritedFacts returns what the nodes of the results that it has reused may have had.
func (j *Job) inheritedFacts() []*volleyv1.NodeFact {
	if !j.Reuses {
		return nil
	}
	return j.Spec.GetProvenance().GetNodeCheck().GetInherited()
}

// hasPlaceOf reports whether two jobs ask for the same nodes.
func (j *Job) hasPlaceOf(now *Job) bool {
	return j.Spec.GetPlacement().GetPool() == now.Spec.GetPlacement().GetPool() && cmp.Or(j.Spec.GetQueue(), builtin.Queue) == cmp.Or(now.Spec.GetQueue(), builtin.Queue)
}

func (j *Job) pairsTasks() bool {
	return slices.ContainsFunc(j.Dependencies, func(d Dependency) bool { return d.PairsTasks })
}

// commandIdentity is sharding.JobIdentity without the inputs, with the workdir as it is called in the job now.
func commandIdentity(spec, now *volleyv1.JobSpec) sharding.ID {
	rest := shallowCopy(spec)
	rest.Inputs, rest.Workdir = nil, WorkdirAfterMove(spec, now)
	if spec.GetEnvironment().GetChosen() { // no other is part of the identity
		rest.Environment = ownfiles.OtherEnvironment(spec.GetEnvironment())
	}
	adoptRereadSettings(rest, now)
	return sharding.JobIdentity(rest)
}

// HaveSameProgram reports whether two jobs have one sharding.JobIdentity, apart from the version of Volley that they use.
func HaveSameProgram(a, b *volleyv1.JobSpec) bool {
	identify := func(spec, other *volleyv1.JobSpec) sharding.ID {
		rest := shallowCopy(spec)
		rest.Inputs = ownfiles.OtherInputs(spec, other)
		rest.Environment = ownfiles.OtherEnvironment(spec.GetEnvironment())
		return sharding.JobIdentity(rest)
	}
	return sharding.JobIdentity(a) == sharding.JobIdentity(b) || identify(a, b) == identify(b, a)
}

// shallowCopy shares the fields of spec: the space may have megabytes.
func shallowCopy(spec *volleyv1.JobSpec) *volleyv1.JobSpec {
	out := &volleyv1.JobSpec{}
	spec.ProtoReflect().Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		out.ProtoReflect().Set(field, value)
		return true
	})
	return out
}

// IdentityBeforeMove returns the sharding.JobIdentity that a job has where its environments were made.
func IdentityBeforeMove(spec *volleyv1.JobSpec) sharding.ID {
	paths, before := (&Job{Spec: spec}).recordedPaths(), shallowCopy(spec)
	before.Inputs = slices.Clone(spec.GetInputs())
	for i, in := range before.Inputs {
		if in.GetArchive() {
			before.Inputs[i] = &volleyv1.Input{Path: in.GetPath(), Identity: paths[sharding.InputName(in)].GetDigest()}
		}
	}
	return sharding.JobIdentity(before)
}

// ranOnSlurm reports whether an earlier job was in a pool of `--on slurm`, or in that of a job that is on Slurm now.
func ranOnSlurm(earlier, now *volleyv1.JobSpec) bool {
	pool := earlier.GetPlacement().GetPool()
	return strings.HasPrefix(pool, "on.slurm-") || pool != "" && pool == now.GetPlacement().GetPool()
}

// WorkdirAfterMove returns where the workdir of an earlier job is now, if it has moved with the project.
func WorkdirAfterMove(earlier, now *volleyv1.JobSpec) string {
	dir := earlier.GetWorkdir()
	// Older clients gave the tasks of an sbatch script directories of their own. Their results in a pool still count.
	if dir == "" && now.GetSbatch().GetImpliedWorkdir() && earlier.GetSbatch() == nil && ranOnSlurm(earlier, now) {
		return now.GetWorkdir()
	}
	if dir == "" || dir == now.GetWorkdir() || !provenance.SameFolder(earlier, now) {
		return dir
	}
	rel, err := filepath.Rel(earlier.GetSubmitDir(), dir)
	if moved := filepath.Join(now.GetSubmitDir(), rel); err == nil && moved == now.GetWorkdir() {
		return moved
	}
	return dir
}
