// SPDX-License-Identifier: Apache-2.0

package trialfiles

import volleyv1 "github.com/volley-batch/volley/proto/volley/v1"

// HasTrials reports whether the processes of a job are looked at. A single task or training may go on from a save, as it
// does by hand, and the tasks of a map are no trials.
func HasTrials(spec *volleyv1.JobSpec) bool {
	return spec.GetSpace().GetSweep() != nil || spec.GetSpace().GetArray() > 1 || spec.GetSweepPoint() != nil
}

// Use is what one process was seen to do with one regular file.
type Use struct {
	Role Role

	// These are what Python tells. Replaced counts up to 2 how often it has truncated the file, or renamed another to it.
	Replaced int
	// Updated: it has appended to the file, or opened it for reading and writing.
	Updated bool
	// Missed and Tested: the program has asked for the file in vain, or has asked whether it is there before it read it.
	Missed, Tested bool
	// ReadBack: it has written the file before it knew anything of it, and has read it afterwards.
	ReadBack bool
	// MayFetch: the process may have downloaded or copied it.
	MayFetch bool
	// BesideDownload: it has missed and then made a file of data in this folder, or in one above it.
	BesideDownload bool
	// HasSuccessor: it has written a file whose path differs only in numbers.
	HasSuccessor bool

	// LoadedEarlierMS and LoadedMeanwhileMS are as in volleyv1.SharedFileUse.
	LoadedEarlierMS, LoadedMeanwhileMS int64
	// Changed: the file has changed while the process ran, by whomever.
	Changed bool
	// IsInCommand: the user has named the file or its folder in the command.
	IsInCommand bool
	// HasCheckpoints: the job says that its program saves and resumes.
	HasCheckpoints bool
}

// isFilledIn reports whether it was made once because it was not there, as a cache or a download is.
func (u Use) isFilledIn() bool {
	isLacking := u.Missed || (u.BesideDownload && u.Role != Model)
	mayBeFetched := u.Role < TrainedModel || u.MayFetch
	return isLacking && u.Replaced < 2 && mayBeFetched
}

// saveRules say whether the process keeps its own work in the file.
var saveRules = []rule[Use, bool]{
	// Each trial may fetch or prepare the same data.
	{"bookkeeping-or-data", func(u Use) bool { return u.Role == Bookkeeping || u.Role == Data }, false},
	{"not-written", func(u Use) bool { return u.Replaced == 0 && (u.Updated || !u.Changed) }, false},
	{"written-and-read-back", func(u Use) bool { return u.ReadBack }, true},
	{"cache-or-download", Use.isFilledIn, false},
	{"replaced-again-and-again", func(u Use) bool { return u.Role == Unknown && u.Replaced > 1 }, true},
	// Such as a table to which each trial adds its row.
	{"no-state-of-a-training", func(u Use) bool { return u.Role < Model }, false},
	// Another trial may have downloaded it meanwhile.
	{"model-that-was-found", func(u Use) bool { return u.Role == Model && u.Replaced == 0 && u.Tested }, false},
	// That includes the writes of a shell and of compiled code such as torch.save, which Python does not tell.
	{"model-or-save", nil, true},
}

// resumeRules say whether the process has gone on from what was there at its start.
var resumeRules = []rule[Use, bool]{
	{"not-loaded", func(u Use) bool { return u.LoadedEarlierMS == 0 }, false},
	{"loaded-if-there-and-replaced", func(u Use) bool { return u.Tested && u.saves() }, true},
	{"no-save", func(u Use) bool { return u.Role != Save }, false},
	{"save-was-replaced", Use.saves, true},
	{"chosen-by-the-user", func(u Use) bool { return u.IsInCommand }, false},
	{"next-save-written", func(u Use) bool { return u.HasSuccessor }, true},
	{"job-that-saves-has-found-it", func(u Use) bool { return u.HasCheckpoints && u.Tested }, true},
	{"input", nil, false},
}

func (u Use) saves() bool { return decide(saveRules, u).outcome }

// Report returns the flags and load times for the leader, or nil if the use cannot take part in a verdict.
func (u Use) Report() *volleyv1.SharedFileUse {
	r := &volleyv1.SharedFileUse{
		Saves: u.saves(), Resumes: decide(resumeRules, u).outcome, LoadedEarlierMs: u.LoadedEarlierMS, LoadedMeanwhileMs: u.LoadedMeanwhileMS,
	}
	r.Fills = u.Replaced == 1 && u.isFilledIn()
	hasLoadedModel := u.Role >= Model && max(u.LoadedEarlierMS, u.LoadedMeanwhileMS) > 0
	if !r.GetSaves() && !hasLoadedModel {
		return nil
	}
	return r
}
