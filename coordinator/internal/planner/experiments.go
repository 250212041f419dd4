// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/internal/reuse"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/inputtree"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// maxGroupedJobs bounds GroupJobsRequest.job_ids.
	maxGroupedJobs = 1000
	// maxJobsBetween bounds the other jobs of a name that a comparison looks at. They tell who has written a path, and
	// which changes the user has accepted.
	maxJobsBetween = 64
)

// FindExperiments answers GroupJobs. A job joins the first experiment of whose jobs it could have reused the results.
func FindExperiments(ctx context.Context, eng request.Engine, names []string) (experiments []*volleyv1.Experiment, _ error) {
	ids, err := findReadableJobs(ctx, eng, names)
	if err != nil {
		return nil, err
	}
	for i, id := range ids {
		changes, err := compareStoredJobs(ctx, eng, id, ids[:i])
		if err != nil {
			return nil, err
		}
		experiments = addToExperiment(experiments, request.FormatID(id), changes)
	}
	return experiments, nil
}

// findReadableJobs returns ascending ids.
func findReadableJobs(ctx context.Context, eng request.Engine, names []string) (ids []uint64, _ error) {
	if len(names) > maxGroupedJobs {
		return nil, status.Errorf(codes.InvalidArgument, "job_ids: %d jobs are too many to compare: name at most %d", len(names), maxGroupedJobs)
	}
	for _, name := range names {
		if err := request.ViewJobFor(ctx, eng, request.ReadJob, name, func(_ *state.State, j *state.Job, _ *uint64) { ids = append(ids, j.ID) }); err != nil {
			return nil, err
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

// addToExperiment takes how the job differs from each earlier one.
func addToExperiment(experiments []*volleyv1.Experiment, id string, changes map[string][]string) []*volleyv1.Experiment {
	own := &volleyv1.Experiment{JobIds: []string{id}}
	for _, e := range experiments {
		other := slices.IndexFunc(e.GetJobIds(), func(earlier string) bool { return len(changes[earlier]) > 0 })
		if other < 0 {
			e.JobIds = append(e.JobIds, id)
			return experiments
		}
		own.Differences = changes[e.JobIds[other]] // those from the newest experiment say enough
	}
	return append(experiments, own)
}

// compareStoredJobs words by id what keeps a job from reusing the results of earlier ones, apart from their points.
func compareStoredJobs(ctx context.Context, eng request.Engine, id uint64, earlierIDs []uint64) (map[string][]string, error) {
	changes := map[string][]string{}
	if len(earlierIDs) == 0 {
		return changes, nil
	}
	now, earlier, err := loadStoredJobs(ctx, eng, id, earlierIDs)
	if err != nil {
		return nil, err
	}
	now.facts.SharesTrialsWith = map[uint64]bool{}
	facts := make([]*reuse.Job, len(earlier))
	for i, j := range earlier {
		j.Spec = inputtree.ShallowCopy(j.Spec)
		j.Spec.Metric = now.Spec.GetMetric() // tasks see neither
		j.Spec.Outputs = now.Spec.GetOutputs()
		j.facts.Spec = j.Spec
		j.matcher = matchCommands(now, j)
		now.facts.SharesTrialsWith[j.ID] = j.matcher != nil
		facts[i] = j.facts
	}
	for i, verdict := range reuse.CompareStored(now.facts, facts) {
		j := earlier[i]
		j.verdict = verdict
		if verdict.Same {
			continue
		}
		found := differences(now.Spec, j, true)
		if len(found) == 0 {
			found = []string{fmt.Sprintf("the job changed since job %d", j.ID)}
		}
		changes[request.FormatID(j.ID)] = found
	}
	return changes, nil
}

// loadStoredJobs returns a job, and the earlier ones with those of its name in between, the newest first.
func loadStoredJobs(ctx context.Context, eng request.Engine, id uint64, earlierIDs []uint64) (now *earlierJob, earlier []*earlierJob, _ error) {
	who := request.RightsOf(ctx)
	err := request.ViewJobByNumber(ctx, eng, id, func(st *state.State, job *state.Job) {
		load := func(j *state.Job) *earlierJob {
			e := &earlierJob{facts: factsOf(st, j), drawnPoints: j.AddedRecords()}
			e.ID = j.ID
			e.Spec = j.Spec
			return e
		}
		now = load(job)
		var facts []*reuse.Job
		for _, other := range slices.Backward(withJobsBetween(st, job, earlierIDs)) {
			if j := st.Job(other); j != nil { // it may have been deleted meanwhile
				earlier = append(earlier, load(j))
				facts = append(facts, earlier[len(earlier)-1].facts)
			}
		}
		addDependents(st, who, facts)
		addOtherSteps(st, who, now.facts, facts)
		addEnvironmentUsers(st, who, now.facts, facts)
	})
	return now, earlier, err
}

func withJobsBetween(st *state.State, job *state.Job, earlierIDs []uint64) []uint64 {
	between := slices.DeleteFunc(slices.Clone(st.JobsNamed(job.Name())), func(id uint64) bool {
		return id <= earlierIDs[0] || id >= job.ID || st.Job(id).User != job.User
	})
	ids := slices.Concat(earlierIDs, between[max(0, len(between)-maxJobsBetween):])
	slices.Sort(ids)
	return slices.Compact(ids)
}

// matchCommands returns a matcher if two jobs spell their commands differently, but parameters can make them equal, as when
// a constant of one is swept by the other.
func matchCommands(a, b *earlierJob) *sharding.TrialMatcher {
	if sharding.HaveSameTemplates(a.Spec, b.Spec) {
		return nil
	}
	if matcher := matchFirstTrial(a, b); matcher != nil {
		return matcher
	}
	return matchFirstTrial(b, a)
}

// matchFirstTrial returns nil unless some parameters make a sweep run the first trial of another job.
func matchFirstTrial(sweep, other *earlierJob) *sharding.TrialMatcher {
	if sweep.Spec.GetSpace().GetSweep() == nil || !hasTrials(other.Spec) {
		return nil
	}
	own, err := points.New(sweep.Spec)
	if err != nil {
		return nil // written by another version; cannot be compared
	}
	defer own.Close()
	theirs, err := points.New(other.Spec)
	if err != nil {
		return nil
	}
	defer theirs.Close()
	theirs.SetAdded(other.drawnPoints)
	matcher, err := sharding.NewTrialMatcher(sweep.Spec, own.Space(), other.Spec, theirs.Space())
	if err != nil || theirs.Known() == 0 {
		return nil
	}
	first, err := theirs.SweepPoint(0)
	if err != nil {
		return nil
	}
	if _, isMatched := matcher.Match(first); !isMatched {
		return nil
	}
	return matcher
}
