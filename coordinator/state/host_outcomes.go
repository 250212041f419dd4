// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// HostOutcomes is how the attempts of one job have lately ended on one host. It only guides the scheduler: no entry
// depends on it, and it is in no snapshot.
type HostOutcomes struct {
	HasSucceeded bool
	// Failures counts the attempts that have failed since the last success. Disproved is how many tasks that had failed
	// here have since then succeeded on another host.
	Failures, Disproved uint32
	// FailingSince is the time of the first of the Failures, and LastAt that of the last end, in Unix milliseconds.
	FailingSince, LastAt int64
}

// SuspectAfter is how many failures put the blame on a host.
const SuspectAfter = 3

// IsSuspect reports whether the host is the likely cause of the failures, provided that another does better.
func (o HostOutcomes) IsSuspect() bool {
	return o.Failures >= SuspectAfter && (!o.HasSucceeded || o.Disproved >= SuspectAfter)
}

// endedByItself tells the status of an attempt that ended by itself from that of one which was stopped, requeued or lost.
func endedByItself(status string) bool { return status == reasonExited || status == reasonNotStarted }

// noteHostOutcome counts an attempt that has just succeeded or failed on a worker. earlier are those of its task before it.
func noteHostOutcome(launches *LaunchTable, j *Job, w *Worker, earlier []record, succeeded bool) {
	host, now := launches.HostOf(w), launches.step.now
	old := j.hostOutcomes[host]
	if succeeded || old.Failures == 0 { // the further failures of a job say nothing about its user's other jobs
		noteUserOutcome(w, j.User, succeeded, now)
	}
	if succeeded && j.succeeded+j.failed+1 >= j.Size {
		return // nothing is left to place
	}
	next := HostOutcomes{HasSucceeded: true, LastAt: now}
	if !succeeded {
		next = HostOutcomes{old.HasSucceeded, old.Failures + 1, old.Disproved, cmp.Or(old.FailingSince, now), now}
	} else if len(earlier) > 0 {
		before := launches.HostOf(launches.nodes.workers.get(earlier[len(earlier)-1].worker))
		if o := j.hostOutcomes[before]; o.Failures > 0 {
			o.Disproved++
			j.hostOutcomes[before] = o
		}
	}
	if j.hostOutcomes == nil {
		j.hostOutcomes = map[string]HostOutcomes{}
	}
	if next != old {
		j.hostOutcomes[host] = next
	}
}

// forgetFailuresAfter, in milliseconds, keeps a user's mistakes of different hours from adding up.
const forgetFailuresAfter = 30 * 60_000

// noteUserOutcome counts the success of any task of a user, or the first failure of one of their jobs.
func noteUserOutcome(w *Worker, user string, succeeded bool, now int64) {
	old := w.userOutcomes[user]
	next := HostOutcomes{HasSucceeded: true, LastAt: now}
	switch {
	case succeeded:
	case old.Failures > 0 && now-old.LastAt < forgetFailuresAfter:
		next = HostOutcomes{Failures: old.Failures + 1, FailingSince: old.FailingSince, LastAt: now}
	default:
		next = HostOutcomes{Failures: 1, FailingSince: now, LastAt: now}
	}
	if next == old {
		return
	}
	if w.userOutcomes == nil {
		w.userOutcomes = map[string]HostOutcomes{}
	}
	w.userOutcomes[user] = next
}

// WarnOfFailingHosts names the hosts on which attempts of a job fail far more often than on the others. It reads
// the records of all tasks, unless none has failed.
func WarnOfFailingHosts(s *State, j *Job) (found []*volleyv1.Finding) {
	ranWell := j.succeeded - j.skipped
	if ranWell == 0 || j.attempts <= ranWell || j.multiNode != nil || len(s.workers.byNum) <= 2 {
		return nil
	}
	type tally struct{ failed, succeeded, example uint64 }
	var all tally
	byHost, byWorker := map[string]*tally{}, make([]*tally, len(s.workers.byNum))
	count := func(r *record, i uint64) {
		failed := (r.phase() == phaseFailed || r.phase() == phaseWaiting) && r.exit != 0 && endedByItself(j.reasons[r.reason].status)
		if !failed && r.phase() != phaseSucceeded || s.workers.get(r.worker) == nil {
			return
		}
		if byWorker[r.worker] == nil {
			host := s.launches.HostOf(s.workers.get(r.worker))
			byHost[host] = cmp.Or(byHost[host], &tally{example: j.Size})
			byWorker[r.worker] = byHost[host]
		}
		if t := byWorker[r.worker]; failed {
			t.failed, all.failed, t.example = t.failed+1, all.failed+1, min(t.example, i)
		} else {
			t.succeeded, all.succeeded = t.succeeded+1, all.succeeded+1
		}
	}
	for base, c := range j.chunks {
		for k := range c.recs {
			count(&c.recs[k], base<<chunkBits+uint64(k))
		}
		for k, earlier := range c.history {
			for n := range earlier {
				count(&earlier[n], base<<chunkBits+uint64(k))
			}
		}
	}
	for _, host := range slices.Sorted(maps.Keys(byHost)) {
		t := byHost[host]
		failedElsewhere, succeededElsewhere := all.failed-t.failed, all.succeeded-t.succeeded
		const oddsRatio = 10
		if t.failed >= 2 && t.failed*succeededElsewhere > oddsRatio*t.succeeded*max(failedElsewhere, 1) && (t.failed >= SuspectAfter || failedElsewhere == 0) {
			f := finding.HostFailsOften.New(host, fmt.Sprintf(
				"%d of %d attempts failed on %s, and %d of %d on other nodes", t.failed, t.failed+t.succeeded, host, failedElsewhere, failedElsewhere+succeededElsewhere))
			f.Examples = []uint64{j.IndexAt(t.example)}
			found = append(found, f)
		}
	}
	const most = 5
	return found[:min(len(found), most)]
}

// RemarksOnJob returns findings about a whole job as ExplainJobResponse.remarks has them.
func RemarksOnJob(found []*volleyv1.Finding) (remarks []*volleyv1.FailureGroup) {
	for _, f := range found {
		remarks = append(remarks, &volleyv1.FailureGroup{Reason: finding.Sentence(f), Examples: f.GetExamples()})
	}
	return remarks
}
