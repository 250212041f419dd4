// SPDX-License-Identifier: Apache-2.0

package trialfiles

import (
	"hash/fnv"

	"github.com/volley-batch/volley/internal/job/reads"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// The name of a note is one of these marks and a path.
const (
	writeMark = ">"
	startMark = "<"
)

// The flags of notes, in PathUse.uses. They are stored, so none may change its value.
const (
	// saved: a trial was seen to put its work there.
	saved = reads.FirstNoteFlag << iota
	// probablySaved: it changed during a trial that knows its name, and is named or used like that trial's work.
	probablySaved
	// touched: a trial has written it or may have, but it may be data or a log.
	touched
	// filled: a trial has made it once, because it was not there.
	filled
	// loaded: a trial has read a save or a model that is newer than the job.
	loaded
	// sameBytes and otherBytes: see [Rewrite].
	sameBytes
	otherBytes

	// continued: a trial has read the old file, and saved over it or beside it.
	continued
	// resumed: a trial has asked whether the old save is there, and read it.
	resumed
	// consulted: a trial has read the old file, which may be a save or an input.
	consulted
	// fromProject: the old file is one of the job's inputs.
	fromProject
	// unlabeled: see [Use.LacksParameters].
	unlabeled
	// inherited: see [InheritedNote].
	inherited
)

// Rewrite says how a file differs from what another trial has left there.
type Rewrite int

// The kinds of rewrites.
const (
	NotCompared Rewrite = iota
	// KeptBytes: it was written again with the same content, or has only got more lines.
	KeptBytes
	ChangedBytes
)

// Use is what one process was seen to do with one regular file.
type Use struct {
	Role Role

	// These are what Python tells. Replaced counts up to 2 how often it has truncated the file, or renamed another to it.
	Replaced int
	// Updated: it has appended to the file, or opened it for reading and writing.
	Updated bool
	// Missed and Tested: the program has asked for the file in vain, or has asked whether it is there before it read it.
	Missed, Tested bool
	// ReadOld is for the content from before the job, and ReadNew for any later one.
	ReadOld, ReadNew bool
	// ReadOwn: what it has read was written while it ran.
	ReadOwn bool
	// BesideDownload: it has missed and then made a file of data in this folder, or in one above it.
	BesideDownload bool
	// HasSuccessor: it has written a file whose path differs only in numbers.
	HasSuccessor bool

	// Opened: a program that tells nothing has opened this input, to read or to write.
	Opened bool
	// Changed: the file has changed while the process ran, by whomever.
	Changed bool
	// IsNamed: the process has used its path, or its command or scripts have its name. Otherwise they only name a folder above it.
	IsNamed bool
	// IsPythonAlone: no other program has run.
	IsPythonAlone bool
	// IsInput: the file has come with the project.
	IsInput bool
	// LacksParameters: the trial has parameters, and the path has the value of none. So another point may have had it before.
	LacksParameters bool
	Rewrite         Rewrite
}

func (u Use) isModelOrSave() bool { return u.Role >= Model }

func (u Use) isWritten() bool { return u.Replaced > 0 || u.Changed }

// isFilledIn is false for a save, which a program that resumes misses at first too.
func (u Use) isFilledIn() bool {
	isLacking := u.Missed || (u.BesideDownload && u.Role != Model)
	return isLacking && u.Replaced < 2 && u.Role < TrainedModel
}

// writeRules give the flag for a file that other trials can reach too.
var writeRules = []rule[Use, uint32]{
	{"bookkeeping", func(u Use) bool { return u.Role == Bookkeeping }, 0},
	{"updated-in-place", func(u Use) bool { return u.Updated && u.Replaced == 0 }, 0},
	// A trial that finds the finished save of another writes nothing.
	{"loaded-new-save", func(u Use) bool { return !u.isWritten() && u.ReadNew && u.isModelOrSave() }, loaded},
	{"not-written", func(u Use) bool { return !u.isWritten() }, 0},
	// Programs dump their settings beside their model, for people.
	{"configuration-not-read-back", func(u Use) bool { return u.Role == Configuration && !u.ReadOwn }, 0},
	{"cache-or-download", Use.isFilledIn, filled},
	// Each trial may fetch or prepare the same data.
	{"data", func(u Use) bool { return u.Role == Data }, touched},
	{"replaced-by-python", func(u Use) bool { return u.Replaced > 0 }, saved},
	// The rest was written by a shell or by compiled code such as torch.save, perhaps in another trial.
	{"changed-model", Use.isModelOrSave, probablySaved},
	{"read-back-unasked", func(u Use) bool { return u.ReadOwn && !u.Tested && u.IsPythonAlone }, probablySaved},
	{"changed-named-file", func(u Use) bool { return u.IsNamed }, touched},
	{"changed-in-named-folder", nil, 0},
}

// startRules give the flag for a file that was there before the job.
var startRules = []rule[Use, uint32]{
	{"not-read", func(u Use) bool { return !u.ReadOld && !u.Opened }, 0},
	{"no-state-of-a-training", func(u Use) bool { return !u.isModelOrSave() && u.Role != Unknown }, 0},
	{"appended-to", func(u Use) bool { return u.Updated && u.Replaced == 0 && u.Role != Save }, 0},
	{"read-and-replaced", func(u Use) bool { return u.ReadOld && u.isWritten() }, continued},
	{"next-save-written", func(u Use) bool { return u.Role == Save && u.HasSuccessor }, continued},
	// The kernel does not tell whether it was read first.
	{"opened-and-changed", func(u Use) bool { return u.Changed && u.isModelOrSave() }, continued},
	{"save-loaded-if-there", func(u Use) bool { return u.Role == Save && (u.Tested || u.Opened) }, resumed},
	{"loaded", func(u Use) bool { return u.isModelOrSave() || u.Tested }, consulted},
	{"plain-input", nil, 0},
}

// WriteNote returns the note about a file outside the process's own directory, or nil. abs has no links, and trial is as
// in [StampOfTrial].
func WriteNote(abs string, trial uint64, u Use) *volleyv1.PathUse {
	flags := decide(writeRules, u).outcome
	if flags == 0 {
		return nil
	}
	// A trial that resumes from the finished save of another may write just that back.
	hasLoadedOther := u.isModelOrSave() && u.ReadNew && !u.ReadOwn
	if u.Rewrite == KeptBytes && !hasLoadedOther {
		flags |= sameBytes
	}
	if u.Rewrite == ChangedBytes {
		flags |= otherBytes
	}
	return &volleyv1.PathUse{Path: writeMark + abs, Uses: flags, EntriesStamp: trial}
}

// StartNote returns the note about a file with which a process may have begun, or nil. name is spelled as in Provenance.
func StartNote(name string, trial uint64, u Use) *volleyv1.PathUse {
	flags := decide(startRules, u).outcome
	if flags == 0 {
		return nil
	}
	if u.IsInput {
		flags |= fromProject
	}
	if u.LacksParameters {
		flags |= unlabeled
	}
	return &volleyv1.PathUse{Path: startMark + name, Uses: flags, EntriesStamp: trial}
}

// InheritedNote returns the note about a save that another trial of the job has left, and that this one names and has not
// changed. Nothing tells whether it was read. abs has no links.
func InheritedNote(abs string, trial uint64) *volleyv1.PathUse {
	return &volleyv1.PathUse{Path: startMark + abs, Uses: inherited, EntriesStamp: trial}
}

// StampOfTrial takes what tells a trial from the others, also in a later job: its parameters, or else its index.
func StampOfTrial(identity []byte) uint64 {
	h := fnv.New64a()
	_, _ = h.Write(identity) // it cannot fail
	return h.Sum64() | 1<<63 // never reads.Varies
}
