// SPDX-License-Identifier: Apache-2.0

package trialfiles

import (
	"path"
	"slices"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxFiles and maxUsesOfFile bound what a Judge remembers. The trials of a job behave alike, so the first files and their
	// latest uses tell enough.
	maxFiles      = 10_000
	maxUsesOfFile = 256
	// fileClockTickMS is how much earlier than it happened a file system may date a change.
	fileClockTickMS = 10
)

// Attempt names the process behind a use.
type Attempt struct {
	// Trial is equal for the attempts and ranks that share their files on purpose.
	Trial      uint64
	Job, Index uint64
	Number     uint32
}

// Verdict says that an attempt is spoiled, and why.
type Verdict struct {
	Attempt
	Finding *volleyv1.Finding
}

// Judge compares what the trials of one job have done with files.
type Judge struct {
	spec *volleyv1.JobSpec
	uses map[filePlace][]attemptUse
}

type filePlace struct{ host, path string }

type attemptUse struct {
	Attempt
	*volleyv1.SharedFileUse
}

// NewJudge is for a sweep or an array, and not for the job of a single point.
func NewJudge(spec *volleyv1.JobSpec) *Judge {
	return &Judge{spec: spec, uses: map[filePlace][]attemptUse{}}
}

// Add takes the use of an attempt that has ended. It returns the attempts that turn out to be spoiled: this one, and earlier
// ones. An attempt may be returned again by a later call.
func (j *Judge) Add(attempt Attempt, use *volleyv1.SharedFileUse) (verdicts []Verdict) {
	place := filePlace{use.GetHost(), use.GetPath()}
	known := j.uses[place]
	added := attemptUse{attempt, use}
	var own *volleyv1.Finding
	// The others have then only seen it appear.
	isCache := use.GetFills() || slices.ContainsFunc(known, attemptUse.GetFills)
	for _, other := range known {
		if isCache || other.Trial == added.Trial {
			continue
		}
		if f := j.findSpoiling(other, added); f != nil {
			verdicts = append(verdicts, Verdict{other.Attempt, f})
		}
		if own == nil {
			own = j.findSpoiling(added, other)
		}
	}
	if own != nil {
		verdicts = append(verdicts, Verdict{attempt, own})
	}
	if len(known) == maxUsesOfFile {
		known = slices.Delete(known, 0, 1)
	}
	if known != nil || len(j.uses) < maxFiles {
		j.uses[place] = append(known, added)
	}
	return verdicts
}

// findSpoiling returns nil unless the use of another trial shows that one has loaded what is not its own.
func (j *Judge) findSpoiling(loader, other attemptUse) *volleyv1.Finding {
	name := loader.GetPath()
	if !path.IsAbs(name) {
		if loader.GetResumes() && other.GetResumes() {
			return j.describeOldSave(name)
		}
		return nil
	}
	overlaps := loader.GetBeganMs() < other.GetEndedMs() && other.GetBeganMs() < loader.GetEndedMs()
	isArray := j.spec.GetSpace().GetSweep() == nil
	switch {
	case isArray && (!overlaps || !loader.GetSaves()): // its tasks may be the stages of one training
		return nil
	case overlaps && other.mayHaveSaved(loader.GetLoadedMeanwhileMs()), other.mayHaveSaved(loader.GetLoadedEarlierMs()):
		return j.describeSharedFile(name)
	case loader.GetResumes() && (other.GetResumes() || other.GetSaves()):
		return j.describeOldSave(name)
	}
	return nil
}

// mayHaveSaved takes the modification time of a version of the file, or 0.
func (u attemptUse) mayHaveSaved(modifiedMS int64) bool {
	return u.GetSaves() && u.GetBeganMs()-fileClockTickMS <= modifiedMS && modifiedMS <= u.GetEndedMs()
}

func (j *Judge) describeSharedFile(name string) *volleyv1.Finding {
	message := "the task has loaded " + render.Clean(name) + ", to which another task of the job saves, so its result may be that of the other"
	if j.spec.GetWorkdir() != "" {
		return finding.TrialsShareFile.NewWithRemedy(name, message, "give each a path of its own, with its parameters in it")
	}
	return finding.TrialsShareFile.New(name, message)
}

func (j *Judge) describeOldSave(name string) *volleyv1.Finding {
	message := "the task has continued the training in " + render.Clean(name) + ", which is not its own"
	if path.IsAbs(name) {
		return finding.TrialsStartFromSave.NewWithRemedy(name, message,
			"move or delete it, and give each task a path of its own, with its parameters in it", finding.KeepRemedy, "true")
	}
	return finding.TrialsStartFromSave.New(name, message, "outputs", render.Clean(name))
}
