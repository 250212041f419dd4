// SPDX-License-Identifier: Apache-2.0

package trialfiles

import (
	"cmp"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/volley-batch/volley/internal/job/reads"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Scores says how the values of the metric compare among the trials of a job.
type Scores int

// The comparisons of scores.
const (
	// FewScores: fewer than two trials have one.
	FewScores Scores = iota
	EqualScores
	DifferentScores
)

// Job is what Warnings needs to know of a job.
type Job struct {
	Spec *volleyv1.JobSpec
	// IsOneTrial is true for a multi-node job, and for a sweep of one point.
	IsOneTrial bool
	// CompareScores is called only if there is a note that it may decide.
	CompareScores func() Scores
}

// HasTrials reports whether the processes of a job are looked at. A single task may go on from a save, as it does by hand,
// and the tasks of a map are no trials.
func HasTrials(spec *volleyv1.JobSpec) bool {
	return spec.GetSpace().GetSweep() != nil || spec.GetSpace().GetArray() > 1 || spec.GetMultiNode() != nil
}

// sumCase is the sum of the notes about one path.
type sumCase struct {
	Job
	note *volleyv1.PathUse
}

func (c sumCase) has(flags uint32) bool { return c.note.GetUses()&flags != 0 }

func (c sumCase) isOfOneTrial() bool { return c.note.GetEntriesStamp() != reads.Varies }

func (c sumCase) isFinishedSaveOfAnyPoint() bool {
	isOnlyLoaded := c.has(resumed) && !c.has(continued)
	return c.isOfOneTrial() && c.has(unlabeled) && isOnlyLoaded
}

// sharedRules say whether a written path is worth a warning.
var sharedRules = []rule[sumCase, bool]{
	{"inherited-with-equal-scores", func(c sumCase) bool { return c.has(inherited) && c.CompareScores() == EqualScores }, true},
	// Its ranks and attempts share files on purpose.
	{"one-trial", sumCase.isOfOneTrial, false},
	// The others have found it there, or have only seen it appear.
	{"filled-once-for-all", func(c sumCase) bool { return c.has(filled) && !c.has(saved) }, false},
	{"content-was-replaced", func(c sumCase) bool { return c.has(otherBytes) }, true},
	{"content-was-kept", func(c sumCase) bool { return c.has(sameBytes) }, false},
	{"saved-by-a-trial", func(c sumCase) bool { return c.has(saved | probablySaved) }, true},
	{"only-read-or-doubtful", nil, false},
}

// oldSaveRules say whether a file from before the job is worth a warning.
var oldSaveRules = []rule[sumCase, bool]{
	{"newer-than-the-job", func(c sumCase) bool { return c.has(inherited) }, false},
	// A point that was interrupted goes on and saves again. One that only loads has found a finished training.
	{"finished-save-of-any-point", sumCase.isFinishedSaveOfAnyPoint, true},
	// A path for each point, or a multi-node job's own place on a shared disk, is how a program resumes without `checkpoint`.
	{"own-save-of-one-trial", func(c sumCase) bool { return c.isOfOneTrial() && (!c.IsOneTrial || !c.has(fromProject)) }, false},
	{"training-was-continued", func(c sumCase) bool { return c.has(continued) }, true},
	// From here on it was only read, as a finished save is, and a pretrained model too.
	{"job-that-saves-has-resumed", func(c sumCase) bool { return c.has(resumed) && c.Spec.GetCheckpoint() != nil }, true},
	{"parameters-had-an-effect", func(c sumCase) bool { return c.CompareScores() == DifferentScores }, false},
	{"parameters-had-no-effect", func(c sumCase) bool { return c.CompareScores() == EqualScores }, true},
	{"resumed-without-scores", func(c sumCase) bool { return c.has(resumed) }, true},
	{"may-be-an-input", nil, false},
}

// Warnings returns at most one finding of each kind. records are as for reads.MergeAll.
func Warnings(job Job, records []*volleyv1.Reads) (warnings []*volleyv1.Finding) {
	if !HasTrials(job.Spec) {
		return nil
	}
	job.CompareScores = sync.OnceValue(job.CompareScores)
	var shared, sent, inPlace []string
	for _, note := range sumNotes(records) {
		c := sumCase{job, note}
		mark := note.GetPath()[:1]
		name := note.GetPath()[1:]
		switch {
		case (mark == writeMark || c.has(inherited)) && decide(sharedRules, c).outcome:
			if !slices.Contains(shared, name) {
				shared = append(shared, name)
			}
		case mark != startMark || !decide(oldSaveRules, c).outcome:
		case c.has(fromProject) && job.Spec.GetWorkdir() == "":
			sent = append(sent, name)
		default:
			inPlace = append(inPlace, name)
		}
	}
	return finding.Append(nil, warnOfShared(job.Spec, shared), warnOfOldSaves(sent, inPlace))
}

func sumNotes(records []*volleyv1.Reads) []*volleyv1.PathUse {
	notes := &volleyv1.Reads{}
	for _, record := range records {
		for _, use := range record.GetPaths() {
			if reads.IsNote(use) && use.GetPath() != "" {
				notes.Paths = append(notes.Paths, use)
			}
		}
	}
	return reads.Merge(nil, notes).GetPaths()
}

func warnOfShared(spec *volleyv1.JobSpec, paths []string) *volleyv1.Finding {
	if len(paths) == 0 {
		return nil
	}
	slices.SortStableFunc(paths, func(a, b string) int { return cmp.Compare(RoleOf(path.Base(b)), RoleOf(path.Base(a))) }) // saves and models first
	noun := "tasks"
	if spec.GetSpace().GetSweep() != nil {
		noun = "points"
	}
	message := "several " + noun + " share " + render.FirstNames(paths) + ", so one can load or overwrite what another has written"
	if spec.GetWorkdir() != "" {
		return finding.TrialsShareFile.NewWithRemedy(paths[0], message, "give each a path of its own, with its parameters in it")
	}
	return finding.TrialsShareFile.New(paths[0], message)
}

// warnOfOldSaves takes the saves of which tasks get copies, and those that they use where they are.
func warnOfOldSaves(sent, inPlace []string) *volleyv1.Finding {
	const consequence = " from before this job, so they may continue an old training in place of their own"
	if len(sent) == 0 && len(inPlace) == 0 {
		return nil
	}
	message := "tasks begin with " + render.FirstNames(slices.Concat(sent, inPlace)) + consequence
	if len(sent) == 0 {
		return finding.TrialsStartFromSave.NewWithRemedy(inPlace[0], message,
			"unless it is their own, move or delete it, and give each a path of its own, with its parameters in it", finding.KeepRemedy, "true")
	}
	return finding.TrialsStartFromSave.New(sent[0], message, "outputs", render.Clean(strings.Join(sent, ", ")))
}
