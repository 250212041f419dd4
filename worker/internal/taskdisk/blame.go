// SPDX-License-Identifier: Apache-2.0

package taskdisk

// Blame says who has filled the disk, as one task sees it. A higher value rests on better evidence, and replaces a lower one.
type Blame int

const (
	// Nobody means that the disk was not short of space.
	Nobody Blame = iota
	// Unknown means that no running task accounts for the space.
	Unknown
	// PerhapsItself means that the task may have written enough where its files cannot be counted.
	PerhapsItself
	// OtherTask means that the files of another task account for the space.
	OtherTask
	// Itself means that its own files do.
	Itself
)

// evidence is about one task. Its amounts are all bytes or all inodes, whichever the disk lacks.
type evidence struct {
	lost       int64 // by how much the free amount has fallen while the task ran
	own, ofJob int64 // in its files, and in those of all running tasks of its job
	tasksOfJob int64
	written    int64 // by its processes, to any file or pipe
	isRank     bool
	sharesDir  bool // it has a workdir, whose files cannot be told from those of others
}

// isFiller judges by job, because each of many runaway tasks has only a small part. It spares a task that has much
// less than the others of its job, unless they are ranks, which share their attempt.
func (e evidence) isFiller() bool {
	hasFullPart := 2*e.own*e.tasksOfJob >= e.ofJob
	return 2*e.ofJob >= e.lost && (hasFullPart || e.isRank)
}

func (e evidence) decideBlame(isAnyTaskFiller bool) Blame {
	switch {
	case e.isFiller():
		return Itself
	case isAnyTaskFiller:
		return OtherTask
	case e.sharesDir, 2*e.written*e.tasksOfJob >= e.lost:
		return PerhapsItself
	}
	return Unknown
}

// maxDoubtfulAttempts is how many attempts beyond those of its job a task gets while the filler is unknown. It may
// be the filler after all, and must not go through the whole cluster.
const maxDoubtfulAttempts = 2

// Excuses reports whether a failed attempt, numbered from 1, is free. allowed is the job's retry.attempts.
func (b Blame) Excuses(attempt uint32, allowed int32) bool {
	return b == OtherTask || (b == Unknown && int64(attempt) < int64(max(allowed, 1))+maxDoubtfulAttempts)
}
