// SPDX-License-Identifier: Apache-2.0

package provenance

import (
	"path/filepath"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Home is the user's folder that a job belongs to. For a job from a task's folder, it is what that folder is a copy of.
type Home struct {
	// Dir is still in a task's folder if the job of that task is not known: it has aged, or is another coordinator's.
	Dir string
	// Marks are as in Provenance.project.
	Marks []string
	// Copy is the task's folder that the job comes from, if any.
	Copy TaskFolder
	// OuterJob is the outermost known job whose task has led to this one; 0: none.
	OuterJob uint64
	// FreshRun is the innermost run with --fresh whose task has led to this job; 0: none. No result of an older job counts.
	FreshRun uint64
	// WantsNewLook is set if it is for any job whose task has led to this one.
	WantsNewLook bool
}

// SameHome reports whether two jobs have one home, as far as can be told.
func SameHome(a, b Home) bool {
	if IsInTaskFolder(a.Dir) || IsInTaskFolder(b.Dir) {
		return a.mayBeCopyOf(b) || b.mayBeCopyOf(a)
	}
	return a.Dir == b.Dir || shareMark(a.Marks, b.Marks)
}

// mayBeCopyOf judges a home that is not known by the place where its task has run.
func (h Home) mayBeCopyOf(other Home) bool {
	folder := TaskFolderAround(h.Dir)
	switch {
	case folder.Path == "":
		return false
	case other.Copy.Path != "":
		return folder.stateParent() == other.Copy.stateParent()
	default:
		return folder.stateParent() != "" && other.Dir == folder.stateParent()+strings.TrimPrefix(h.Dir, folder.Path)
	}
}

// OuterJob is a job whose tasks may have submitted others. The zero value is none.
type OuterJob struct {
	Spec *volleyv1.JobSpec
	// StartSubdir is sharding.StartSubdir of the spec.
	StartSubdir string
	// CreatedAt and StoppedAt are in Unix milliseconds. StoppedAt is 0 until it ends.
	CreatedAt, StoppedAt int64
	// FreshRun is the job, or its flow, if that was run with --fresh; otherwise 0.
	FreshRun uint64
	// WantsNewLook says that it runs in order to see how things are now, as a run of a schedule does.
	WantsNewLook bool
}

// mayHaveHad tells it from another coordinator's job with the same number. at is 0 if the time is not known.
func (j OuterJob) mayHaveHad(folder TaskFolder, at int64) bool {
	switch {
	case j.Spec.GetSubmitDir() == "", j.Spec.GetWorkdir() != "", j.Spec.GetFlow() != nil:
		return false
	case at == 0, folder.isStable:
		return true
	default:
		return j.CreatedAt <= at && (j.StoppedAt == 0 || at <= j.StoppedAt)
	}
}

// HomeFinder follows the folders of tasks back to the projects of their jobs.
type HomeFinder struct {
	// FindJob returns a job of the user.
	FindJob func(id uint64) OuterJob
	// Cluster, unless it is empty, makes the marks those of GlobalMarks.
	Cluster string
}

// HomeOf returns the home of a job, however many tasks lie between.
func (f HomeFinder) HomeOf(spec *volleyv1.JobSpec) Home {
	home := Home{Dir: spec.GetSubmitDir(), Copy: TaskFolderAround(spec.GetSubmitDir())}
	for folder := home.Copy; folder.Path != ""; folder = TaskFolderAround(home.Dir) {
		outer := f.FindJob(folder.job)
		isOlder := home.OuterJob == 0 || folder.job < home.OuterJob // so the loop ends
		if !isOlder || !outer.mayHaveHad(folder, spec.GetProvenance().GetWatchedAt()) {
			return home
		}
		home.OuterJob = folder.job
		home.FreshRun = max(home.FreshRun, outer.FreshRun)
		home.WantsNewLook = home.WantsNewLook || outer.WantsNewLook
		spec = outer.Spec
		original := strings.TrimSuffix(AbsolutePath(spec, "."), outer.StartSubdir)
		home.Dir = filepath.Join(original, strings.TrimPrefix(home.Dir, folder.Path))
	}
	home.Marks = f.marksOf(spec, home.Dir)
	return home
}

// marksOf returns the marks of a job's folder, or of another by its place beside that.
func (f HomeFinder) marksOf(spec *volleyv1.JobSpec, dir string) []string {
	marks := spec.GetProvenance().GetProject()
	if f.Cluster != "" {
		_, marks = GlobalMarks(spec, f.Cluster)
	}
	if dir == spec.GetSubmitDir() {
		return marks
	}
	place, _ := filepath.Rel(spec.GetSubmitDir(), dir) // both are absolute
	derived := make([]string, len(marks))
	for i, mark := range marks {
		derived[i] = newMark("beside", mark, place)
	}
	return derived
}

// ShareProject is SameProject, but a job that a task has submitted belongs to the project of that task.
func (f HomeFinder) ShareProject(a, b *volleyv1.JobSpec) bool {
	return SameProject(a, b) || (InDifferentCopies(a, b) && SameHome(f.HomeOf(a), f.HomeOf(b)))
}
