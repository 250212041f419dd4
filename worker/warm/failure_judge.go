// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"cmp"
	"slices"

	"github.com/volley-batch/volley/sharding"
)

// hopelessAfter is at how many failures in a row the batches of a program that has never done a record are no longer halved.
const hopelessAfter = 1024

// doubt is a failure that the Records have not been told.
type doubt struct {
	idRun
	message string
}

// streak is the failures of a process since its last success.
type streak struct {
	failures     int // of records
	hasSplit     bool
	firstID      uint64 // of the record or batch with which it began
	firstError   string // of that
	knowsCulprit bool   // it began with the failure of one record, which has been counted
	doubts       []doubt
	isSpoilt     bool // SettleFailures has found so
}

func (k *streak) hasBegun() bool { return k.failures > 0 || k.hasSplit }

// extend adds the failure of a record, or of a batch that is split.
func (k *streak) extend(id uint64, message string, isSplit bool) {
	if !k.hasBegun() {
		k.firstID = id
		k.firstError = message
	}
	if isSplit {
		k.hasSplit = true
	} else {
		k.failures++
	}
}

// failureJudge tells bad records from a spoilt process: one that fails every record after a bad one, as it does after an
// assertion on a GPU. The first failure after a success counts at once. Those that follow are in doubt until a later
// record succeeds. If none does, they are tried in a new process. Guarded by Session.mu.
type failureJudge struct {
	session      *Session
	streak       streak
	hasSucceeded bool
	largestAsk   uint64 // in records
}

// isWorthANewProcess judges fewer doubts than the limit. Records that have failed before are likely to come in a row.
func (j *failureJudge) isWorthANewProcess() bool {
	doubts := j.streak.doubts
	switch {
	case j.streak.failures == 1, !slices.ContainsFunc(doubts, func(d doubt) bool { return !d.queue.IsRetry }):
		return false
	case len(doubts) >= spoiltAfter:
		return true
	}
	return j.session.Replacements.heedsFewFailures() && (j.hasSucceeded || !doubts[0].queue.IsLaterRun)
}

// seemsSpoilt reports whether the program gets no more records. Those that it holds may still clear it.
func (j *failureJudge) seemsSpoilt() bool {
	s, doubts := j.session, j.streak.doubts
	if len(doubts) == 0 {
		return false
	}
	inARow, limit := len(doubts), s.Replacements.failureLimit()
	if inARow >= limit && s.StagePart != nil { // corrupt records fail while they are prepared, many batches ahead of the model
		oldest := s.ids.oldestHeld()
		for _, d := range doubts {
			if d.id > oldest {
				inARow--
			}
		}
	}
	return j.streak.isSpoilt || inARow >= limit
}

// isHopeless reports whether halving a batch of q would only repeat an error that the program has for everything.
func (j *failureJudge) isHopeless(q *Queue) bool {
	return j.streak.failures >= hopelessAfter && !q.hasWorked && (q.Worked == nil || !q.Worked.Load())
}

func (j *failureJudge) failWholeBatch(held []span, message string) {
	for _, p := range held {
		for i := range p.count {
			j.countFailure(doubt{idRun{p.id + i, p.offset + i, p.queue}, message})
		}
	}
}

// hasRunAlone reports whether the first failure of a streak is the record's own. The first record of a batch may fail
// for any other, and so may each where the program halves its batches by itself, as those with parts do.
func (j *failureJudge) hasRunAlone(id uint64) bool {
	size := j.session.ids.batchSize(id)
	return size == 1 || size == 0 && j.session.StagePart == nil
}

// weighFailure counts a failure, or keeps it in doubt.
func (j *failureJudge) weighFailure(d doubt) {
	k := &j.streak
	isCulprit := !k.hasBegun() && j.hasRunAlone(d.id)
	k.extend(d.id, d.message, false)
	k.knowsCulprit = k.knowsCulprit || isCulprit
	if isCulprit || !j.session.Replacements.mayHelp() {
		j.countFailure(d)
	} else {
		k.doubts = append(k.doubts, d)
	}
}

func (j *failureJudge) countFailure(d doubt) {
	if d.queue.session == j.session {
		d.queue.records.Fail(d.offset, d.message)
		j.session.countAnswered(d.queue, 1)
	}
}

func (j *failureJudge) countDoubtsBefore(id uint64) {
	later := j.streak.doubts[:0]
	for _, d := range j.streak.doubts {
		if d.id < id {
			j.countFailure(d)
		} else {
			later = append(later, d)
		}
	}
	j.streak.doubts = later
}

// countSparedDoubts counts the failures that a new process is not to try.
func (j *failureJudge) countSparedDoubts() {
	left := j.streak.doubts[:0]
	for _, d := range j.streak.doubts {
		isSpared := j.session.SpareNewProcess.judgeSpans([]span{{d.idRun, 1}}, j.streak.firstError, d.message)
		if isSpared {
			j.countFailure(d)
		} else {
			left = append(left, d)
		}
	}
	j.streak.doubts = left
}

// weighSuccess clears the process of the failures before an id. A slow call says nothing about those that began after it.
func (j *failureJudge) weighSuccess(id uint64) {
	if j.session.Replacements != nil {
		j.session.Replacements.noteSuccess(!j.hasSucceeded && !j.streak.hasBegun())
	}
	j.hasSucceeded = true
	if !j.streak.hasBegun() {
		return
	}
	j.countDoubtsBefore(id)
	if id > j.streak.firstID && len(j.streak.doubts) == 0 {
		j.streak = streak{}
	}
}

// returnDoubts gives the queues of a process that has ended the records that are in doubt. If the culprit is not
// known, a batch of them are suspects, and so are the halves that have not run. It returns the other halves.
func (j *failureJudge) returnDoubts(halves []*supply) []*supply {
	if len(j.streak.doubts) == 0 {
		return halves
	}
	j.session.Replacements.noteSpoilt()
	j.countSparedDoubts()
	k := j.streak
	j.streak.doubts = nil
	again := map[*supply]*sharding.Set{}
	add := func(to *supply, run sharding.Run) {
		if again[to] == nil {
			again[to] = new(sharding.Set)
		}
		again[to].AddRange(run.First, run.Count)
	}
	slices.SortFunc(k.doubts, func(a, b doubt) int { return cmp.Compare(a.id, b.id) })
	for i, d := range k.doubts {
		to := &d.queue.fresh
		if !k.knowsCulprit && uint64(i) < j.largestAsk || i == len(k.doubts)-1 { // the last goes first, since the culprit's neighbours may be like it
			to = &d.queue.suspects
		}
		add(to, sharding.Run{First: d.offset, Count: 1})
	}
	if !k.knowsCulprit {
		for _, p := range halves {
			p.dropText()
			for _, run := range p.todo.runs {
				add(&p.queue.suspects, run)
			}
		}
		halves = nil
	}
	for to, offsets := range again {
		if to.queue.session == j.session {
			to.dropText()
			to.todo.pushFront(runList{runs: slices.Collect(offsets.Ranges()), count: offsets.Len()})
		}
	}
	return halves
}
