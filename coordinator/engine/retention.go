// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"slices"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
)

// maxPurge bounds one purge entry.
const maxPurge = 1000

// maxPurgeAtOnce bounds the jobs that one call purges. It is more than end between two calls.
const maxPurgeAtOnce = 20 * maxPurge

// awsPollTime is how long after its end a client of the AWS Batch endpoint may still be about to ask for a job.
const awsPollTime = 24 * time.Hour

// isAwaitingPoll reports whether a job should outlast the default of Options.KeepJobs. AWS keeps all jobs for days,
// so its clients may submit any number before they ask for the first result.
func isAwaitingPoll(j *state.Job, now time.Time) bool {
	return j.Spec.GetAws() != nil && now.Sub(time.UnixMilli(j.Stopped)) < awsPollTime
}

// agedJobsPerSecond is how many ended jobs are looked at in a second, on average, while few end.
const agedJobsPerSecond = 1000

// linkedAgeingLead is set by the linker in tests that let time pass for the ended jobs of a real process:
//
//	go build -ldflags '-X github.com/volley-batch/volley/coordinator/engine.linkedAgeingLead=8760h'
var linkedAgeingLead string

// ageingLead is how far the clock by which jobs age is ahead. It is 0 without linkedAgeingLead.
var ageingLead, _ = time.ParseDuration(linkedAgeingLead)

// ageingPacer makes ageing, which walks over all ended jobs, rarer the more there are.
type ageingPacer struct {
	// The next walk is due at this time since the boot, or with more ended jobs than this.
	nextAt   time.Duration
	maxEnded int
}

func (p *ageingPacer) purgeIfDue(s *state.State, propose proposeFunc, o *Options, now time.Time, at time.Duration) {
	before := len(s.EndedJobs())
	if at < p.nextAt && before <= p.maxEnded {
		return
	}
	purgeOldJobs(s, propose, o, now)
	if left := len(s.EndedJobs()); before-left < maxPurgeAtOnce {
		p.nextAt, p.maxEnded = at+time.Duration(left/agedJobsPerSecond)*time.Second, left+left/20
	}
}

// purgeOldJobs purges the jobs that are beyond Options.KeepAge or KeepJobs.
func purgeOldJobs(s *state.State, propose proposeFunc, o *Options, now time.Time) {
	ended := s.EndedJobs()
	tooMany := o.KeepJobs >= 0 && len(ended) > o.KeepJobs
	limit := o.ageLimit()
	isTooOld := func(run endedRun) bool {
		at := limit.agesAt(run.job, run.isExperiment)
		return at != 0 && at < now.UnixMilli()
	}
	if len(ended) == 0 || (!tooMany && !isTooOld(endedRun{job: s.Job(ended[0])})) {
		return
	}
	var old, awaitingPoll []uint64
	var counted []endedRun
	for _, run := range listAgeingRuns(s, o.KeepExperiments) {
		switch {
		case isTooOld(run):
			old = append(old, run.job.ID)
		case o.keepAWSJobs > 0 && isAwaitingPoll(run.job, now):
			awaitingPoll = append(awaitingPoll, run.job.ID)
		default:
			counted = append(counted, run)
		}
	}
	surplus := awaitingPoll[:max(0, len(awaitingPoll)-o.keepAWSJobs)]
	if tooMany {
		surplus = append(surplus, chooseSurplusRuns(counted, o.KeepJobs)...)
	}
	old = old[:min(len(old), maxPurgeAtOnce)]
	proposePurge(propose, old, journalv1.AgeingBound_AGEING_BOUND_AGE)
	proposePurge(propose, surplus[:min(len(surplus), maxPurgeAtOnce-len(old))], journalv1.AgeingBound_AGEING_BOUND_COUNT)
}

func proposePurge(propose proposeFunc, jobs []uint64, bound journalv1.AgeingBound) {
	for part := range slices.Chunk(jobs, maxPurge) {
		_ = propose(&journalv1.Entry{Op: &journalv1.Entry_Purge{Purge: &journalv1.Purge{Jobs: part, Bound: bound}}})
	}
}

// listAgeingRuns returns the ended jobs that may be purged, in the order of ending. The others count under no bound,
// or one user's pins would cost the others their jobs.
func listAgeingRuns(s *state.State, findsExperiments bool) []endedRun {
	spared := sparedJobs{state: s}
	runs := make([]endedRun, 0, len(s.EndedJobs()))
	counted := map[uint64]bool{} // a step that several flows show goes with the last
	var parts []*state.Job
	for _, id := range slices.Backward(s.EndedJobs()) {
		if !s.Purgeable(id) {
			continue
		}
		parts = state.AppendJobWithParts(parts[:0], s, s.Job(id))
		run := endedRun{job: parts[0], jobs: 1, isExperiment: findsExperiments && state.IsExperiment(parts)}
		for _, part := range parts[1:] {
			if !part.IsPointJob() && !counted[part.ID] {
				counted[part.ID] = true
				run.jobs++
			}
		}
		// A pinned step outlives its flow by itself.
		if !slices.ContainsFunc(parts, spared.contains) {
			runs = append(runs, run)
		}
	}
	slices.Reverse(runs)
	return runs
}

// purgeOldDefinitions forgets inactive definitions by the rules for ended jobs.
func purgeOldDefinitions(s *state.State, propose proposeFunc, o *Options, now time.Time) {
	if s.Definitions().Inactive() == 0 {
		return
	}
	old := 0
	for d := range s.Definitions().Expiring {
		tooMany := o.KeepJobs >= 0 && s.Definitions().Inactive()-old > o.KeepJobs
		tooOld := o.KeepAge >= 0 && now.Sub(time.UnixMilli(d.GetDeregisteredAt())) > o.KeepAge
		if !tooMany && !tooOld || old == maxPurge {
			break
		}
		old++
	}
	if old > 0 {
		_ = propose(&journalv1.Entry{Op: &journalv1.Entry_DefinitionsPurge{DefinitionsPurge: uint32(old)}})
	}
}

// forgetOldNodes forgets nodes that were lost or have left long ago.
func forgetOldNodes(s *state.State, propose proposeFunc, o *Options, now time.Time) {
	if o.KeepNodes < 0 {
		return
	}
	var old []string
	for _, w := range s.Workers() {
		gone := w.Status == state.NodeLost || w.Status == state.NodeLeft
		if gone && now.Sub(time.UnixMilli(w.GoneAt())) > o.KeepNodes && len(old) < maxPurge {
			old = append(old, w.NodeID())
		}
	}
	if len(old) > 0 {
		_ = propose(&journalv1.Entry{Op: &journalv1.Entry_NodeForget{NodeForget: &journalv1.NodeForget{NodeIds: old}}})
	}
}
