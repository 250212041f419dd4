// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/reuse"
	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/testing/ruletest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// decision is the name of the rule that has decided a case, and its answer.
type decision struct {
	rule   string
	answer bool
}

func decide[Case any](rules reuse.Rules[Case, bool], c Case) decision {
	r := rules.Decide(c)
	return decision{r.Name, r.Then}
}

func decideSource(now, earlier *volleyv1.JobSpec) decision {
	return decide(sourceRules, sourceCase{now: now, id: 7, earlier: earlier})
}

func decideProject(now, earlier *volleyv1.JobSpec) decision {
	return decide(projectRules, projectCase{now, earlier, provenance.SameProject(earlier, now), func() []sharding.ID { return []sharding.ID{sharding.JobIdentity(now)} }})
}

// newTwins returns a new job, and an earlier one like it that has succeeded, after a change to the latter.
func newTwins(t *testing.T, change func(*earlierJob)) (*comparison, *earlierJob) {
	t.Helper()
	p, err := points.New(&volleyv1.JobSpec{Run: "a"})
	if err != nil {
		t.Fatal(err)
	}
	j := &earlierJob{
		Progress: jobresults.Progress{Spec: &volleyv1.JobSpec{Run: "a", Provenance: &volleyv1.Provenance{}}, Size: 1, Succeeded: true},
		verdict:  reuse.Verdict{Same: true}, counts: &volleyv1.Counts{Succeeded: 1},
	}
	change(j)
	return &comparison{Points: p, facts: &reuse.Job{}}, j
}

func decideJoin(t *testing.T, change func(*earlierJob)) decision {
	t.Helper()
	now, live := newTwins(t, change)
	return decide(joinRules, joinCase{now, live})
}

func decideNewest(t *testing.T, change func(*earlierJob), older ...*earlierJob) decision {
	t.Helper()
	now, newest := newTwins(t, change)
	return decide(newestJobRules, newestJobCase{now, append([]*earlierJob{newest}, older...)})
}

func TestRules(t *testing.T) {
	t.Parallel()
	ofMap := func(m *volleyv1.Map, day string) *volleyv1.JobSpec {
		return &volleyv1.JobSpec{Space: &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: m}}, Env: []*volleyv1.EnvVar{{Name: sharding.DayVariable, Value: day}}}
	}
	daily := &volleyv1.Map{EachDay: new(true)}
	inSeries := func(series uint64) *volleyv1.JobSpec {
		return &volleyv1.JobSpec{StepOf: &volleyv1.StepOf{Series: series}}
	}
	in := func(dir, run string, marks ...string) *volleyv1.JobSpec {
		return &volleyv1.JobSpec{SubmitDir: dir, Run: run, Provenance: &volleyv1.Provenance{Project: marks}}
	}
	aLine := &volleyv1.JobSpec{Run: "a", Provenance: &volleyv1.Provenance{NamedAfterScript: true}}
	withSecret := func(name, value string) *volleyv1.JobSpec {
		return &volleyv1.JobSpec{Provenance: &volleyv1.Provenance{}, Secrets: []*volleyv1.Secret{{Name: name, Value: value}}}
	}
	decideOtherName := func(now, earlier *volleyv1.JobSpec) decision {
		byContent := &volleyv1.JobSpec{Provenance: &volleyv1.Provenance{ByContent: true}}
		proto.Merge(byContent, now)
		return decide(otherNameRules, otherNameCase{byContent, earlier, nil})
	}
	unchanged := func(*earlierJob) {}
	aMap, twin := newTwins(t, unchanged)
	aMap.Spec.Space = ofMap(daily, "").GetSpace()
	var names []string
	for _, tt := range []struct{ want, got decision }{
		{decision{"flow", false}, decideSource(nil, &volleyv1.JobSpec{Flow: &volleyv1.Flow{}})},
		{decision{"other-line", false}, decideSource(&volleyv1.JobSpec{Run: "a", Provenance: &volleyv1.Provenance{NamedAfterScript: true}}, &volleyv1.JobSpec{Run: "b"})},
		{decision{"other-kind-of-map", false}, decideSource(ofMap(&volleyv1.Map{}, ""), ofMap(&volleyv1.Map{Grow: &volleyv1.Grow{}}, ""))},
		{decision{"records-of-other-day", false}, decideSource(ofMap(daily, "2026-01-02"), ofMap(daily, "2026-01-01"))},
		{decision{"other-run-of-schedule", false}, decide(sourceRules, sourceCase{isOfOtherRun: true})},
		{decision{"before-fresh-outer-run", false}, decide(sourceRules, sourceCase{precedesFreshRun: true})},
		{decision{"other-series", false}, decideSource(inSeries(8), inSeries(5))},
		{decision{"comparable-job", true}, decideSource(inSeries(7), inSeries(0))},
		{decision{"comparable-job", true}, decideSource(inSeries(5), inSeries(5))},
		{decision{"comparable-job", true}, decideSource(ofMap(daily, "2026-01-01"), ofMap(daily, "2026-01-01"))},

		{decision{"comparable-job", true}, decide(sourceRules, sourceCase{now: aLine, earlier: &volleyv1.JobSpec{Run: "b"}, sharesTrials: true})},

		{decision{"known-by-name", false}, decide(otherNameRules, otherNameCase{&volleyv1.JobSpec{Provenance: &volleyv1.Provenance{Accept: true}}, aLine, nil})},
		{decision{"job-without-trials", false}, decideOtherName(aLine, ofMap(daily, ""))},
		{decision{"step-or-scheduled-run", false}, decideOtherName(inSeries(1), aLine)},
		{decision{"other-function-or-version", false}, decideOtherName(&volleyv1.JobSpec{Provenance: &volleyv1.Provenance{Version: "2"}}, aLine)},
		{decision{"program-reads-job-name", false}, decideOtherName(in("/a", "echo $VOLLEY_JOB_NAME"), aLine)},
		{decision{"job-that-runs-each-time", false}, decideOtherName(aLine, &volleyv1.JobSpec{WantsNewLook: true, Provenance: aLine.GetProvenance()})},
		{decision{"other-outputs", false}, decideOtherName(&volleyv1.JobSpec{Outputs: &volleyv1.Outputs{Files: []string{"a"}}}, aLine)},
		{decision{"other-secrets", false}, decideOtherName(withSecret("DB", "real"), withSecret("DB", "test"))},
		{decision{"may-have-trials", true}, decideOtherName(withSecret("DB", "real"), withSecret("DB", "real"))},
		{decision{"may-have-trials", true}, decideOtherName(in("/a", "echo $VOLLEY_JOB_ID"), aLine)},

		{decision{"new-job-without-project", true}, decideProject(in("/a", "x"), in("/b", "y", "b"))},
		{decision{"same-project", true}, decideProject(in("/a", "x", "a", "git"), in("/b", "y", "b", "git"))},
		{decision{"other-project", false}, decideProject(in("/a", "x", "a"), in("/b", "x", "b"))},
		{decision{"same-program-elsewhere", true}, decideProject(in("/a", "x", "a"), in("/b", "x"))},
		{decision{"other-program-elsewhere", false}, decideProject(in("/a", "x", "a"), in("/b", "y"))},

		{decision{"verdict-needs-older-jobs", false}, decideNewest(t, func(j *earlierJob) { j.Spec.Provenance = nil })},
		{decision{"some-job-is-live", false}, decideNewest(t, unchanged, &earlierJob{Progress: jobresults.Progress{Live: true}})},
		{decision{"matched-one-by-one", false}, decide(newestJobRules, newestJobCase{aMap, []*earlierJob{twin}})},
		{decision{"newest-has-other-tasks", false}, decideNewest(t, func(j *earlierJob) { j.Size = 2 })},
		{decision{"newest-lacks-results", false}, decideNewest(t, func(j *earlierJob) { j.counts.Succeeded = 0 })},
		{decision{"newest-lacks-results", false}, decideNewest(t, func(j *earlierJob) { j.Foreign = true })},
		{decision{"newest-has-all-results", true}, decideNewest(t, unchanged, &earlierJob{})},

		{decision{"live-job-of-other-copy", false}, decideJoin(t, func(j *earlierJob) { j.Spec.SubmitDir = "/node/work/1/0.1" })},
		{decision{"live-job-is-written-otherwise", false}, decideJoin(t, func(j *earlierJob) { j.Spec.Name = "other" })},
		{decision{"live-job-is-written-otherwise", false}, decideJoin(t, func(j *earlierJob) { j.matcher = &sharding.TrialMatcher{} })},
		{decision{"live-job-is-stale", false}, decideJoin(t, func(j *earlierJob) { j.verdict.Same = false })},
		{decision{"live-job-is-stale", false}, decideJoin(t, func(j *earlierJob) { j.verdict.NodeChange = "one node had another package" })},
		{decision{"live-job-may-differ", false}, decideJoin(t, func(j *earlierJob) { j.verdict.MayYetDiffer = true })},
		{decision{"live-job-has-other-upstream", false}, decideJoin(t, func(j *earlierJob) { j.Spec.JobInputs = &volleyv1.JobInputs{} })},
		{decision{"live-job-stops-otherwise", false}, decideJoin(t, func(j *earlierJob) { j.OtherStopRule = true })},
		{decision{"live-job-keeps-other-results", false}, decideJoin(t, func(j *earlierJob) { j.Spec.Metric = &volleyv1.Metric{Pattern: "loss=(.*)"} })},
		{decision{"live-job-has-other-tasks", false}, decideJoin(t, func(j *earlierJob) { j.Size = 2 })},
		{decision{"same-work", true}, decideJoin(t, func(j *earlierJob) { j.Spec.Resources = &volleyv1.Resources{CpuMilli: 4000} })},
	} {
		if tt.got != tt.want {
			t.Errorf("got %+v, want %+v", tt.got, tt.want)
		}
		names = append(names, tt.want.rule)
	}
	for _, tt := range []struct {
		rule     string
		want     rowWorth
		keepDone bool
		verdict  reuse.Verdict
	}{
		{"user-keeps-the-table", allRowsCount, true, reuse.Verdict{}},
		{"run-of-other-program", noRowsCount, false, reuse.Verdict{}},
		{"run-in-doubt", noRowsCount, false, reuse.Verdict{Same: true, NodeChange: "one node had another package"}},
		{"run-in-doubt", noRowsCount, false, reuse.Verdict{Same: true, OwnResultsOnly: true}},
		{"run-of-same-program", vouchedRowsCount, false, reuse.Verdict{Same: true}},
	} {
		now, job := newTwins(t, func(j *earlierJob) { j.verdict = tt.verdict })
		now.keepDone = tt.keepDone
		if got := runRules.Decide(runCase{now, &tableRun{job: job}}); got.Name != tt.rule || got.Then != tt.want {
			t.Errorf("got %s: %d, want %s: %d", got.Name, got.Then, tt.rule, tt.want)
		}
		names = append(names, tt.rule)
	}
	ruletest.CheckRows(t, append(names, checkAdoptionRules(t)...))
}

// checkAdoptionRules returns the names of the rules that it has checked.
func checkAdoptionRules(t *testing.T) (names []string) {
	t.Helper()
	const (
		random     = "space: {sweep: {sampler: SAMPLER_RANDOM}} "
		reseeded   = "space: {sweep: {sampler: SAMPLER_RANDOM seed: 1}} "
		tpe        = "space: {sweep: {sampler: SAMPLER_TPE}} "
		grid       = "space: {sweep: {sampler: SAMPLER_GRID}} "
		withTrials = "space: {sweep: {sampler: SAMPLER_LIST as_written: {sampler: SAMPLER_RANDOM}}} "
		byContent  = "provenance: {by_content: true} "
		accept     = "provenance: {accept: true} "
	)
	parse := func(text string) *volleyv1.JobSpec {
		spec := &volleyv1.JobSpec{}
		if err := prototext.Unmarshal([]byte(text), spec); err != nil {
			t.Fatal(err)
		}
		return spec
	}
	for _, tt := range []struct {
		rule, now, earlier string
		want               adoption
	}{
		{"tasks-are-paired", random + byContent + "depends_on: {type: DEPENDENCY_TYPE_N_TO_N}", grid, adoptsNothing},
		{"same-adaptive-search", tpe, tpe, adoptsAll},
		{"same-search-with-trials", random, withTrials, adoptsFinished},
		{"any-trial", reseeded + byContent, tpe, adoptsFinished},
		{"independent-search", tpe + accept, random, adoptsNothing},
		{"independent-search", random + accept, grid, adoptsNothing},
		{"independent-search", reseeded + accept, random, adoptsNothing},
		{"independent-search", tpe, random, adoptsNothing},
	} {
		if got := adoptionRules.Decide(adoptionCase{parse(tt.now), parse(tt.earlier)}); got.Name != tt.rule || got.Then != tt.want {
			t.Errorf("%s after %s: got %s: %d, want %s: %d", tt.now, tt.earlier, got.Name, got.Then, tt.rule, tt.want)
		}
		names = append(names, tt.rule)
	}
	return names
}
