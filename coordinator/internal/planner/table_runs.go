// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/internal/jobresults"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/internal/reuse"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/job/nodefacts"
	"github.com/volley-batch/volley/internal/job/reads"
	"github.com/volley-batch/volley/internal/job/tablespec"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// tableRun is a job that has written the new job's table, as the folder describes it. Its receipts have the record
// numbers of the new job.
type tableRun struct {
	*volleyv1.TableRun
	// job is the coordinator's own if it still has that, and else stands in for it under a number that no job has.
	job *earlierJob
	// isStandIn says which. comparesPackages is that of tablespec.Localize.
	isStandIn, comparesPackages bool
}

// nameIn replaces the number of a stand-in in a text for users.
func (r *tableRun) nameIn(text string) string {
	if !r.isStandIn {
		return text
	}
	at := time.UnixMilli(r.GetFacts().GetCreatedAt()).UTC().Format("2006-01-02 15:04 UTC")
	return strings.ReplaceAll(text, fmt.Sprintf("job %d", r.job.ID), "the table's run of "+at)
}

// runCase is a run with the verdict on its job.
type runCase struct {
	now *comparison
	run *tableRun
}

// rowWorth says which rows of a run count.
type rowWorth int

const (
	noRowsCount rowWorth = iota
	vouchedRowsCount
	allRowsCount
)

// runRules decide that.
var runRules = reuse.Rules[runCase, rowWorth]{
	// With --keep-done or --accept, the user wants what the table has.
	{Name: "user-keeps-the-table", When: func(c runCase) bool { return c.now.keepsAllResults() }, Then: allRowsCount},
	// The function, the command or an input was another one.
	{Name: "run-of-other-program", When: func(c runCase) bool { return !c.run.job.verdict.Same }, Then: noRowsCount},
	// The folder does not say which task or node has made a row.
	{Name: "run-in-doubt", When: runCase.hasSomeStaleRows, Then: noRowsCount},
	// The rows that it only kept from another program run again.
	{Name: "run-of-same-program", Then: vouchedRowsCount},
}

func (c runCase) hasSomeStaleRows() bool {
	v := c.run.job.verdict
	return v.OwnResultsOnly || len(v.Stale) > 0 || v.NodeChange != ""
}

// judgeTableRuns returns the runs of ResultTable.history, each with its verdict, and completes the provenance of the new
// job as judgeEarlierJobs does.
func judgeTableRuns(ctx context.Context, blobs dataset.Blobs, now *comparison, jobs []*earlierJob, out *plan) ([]*tableRun, error) {
	if !now.byRecord || now.outputs.table == nil {
		return nil, nil
	}
	var runs, standIns []*tableRun
	for _, digest := range now.Spec.GetResults().GetHistory().GetRuns() {
		r, described, err := readTableRun(ctx, blobs, digest)
		if errors.Is(err, blob.ErrNotFound) {
			out.response.Reasons = append(out.response.Reasons, "a run of the table was not compared: its list of records is lost")
			continue
		}
		if err != nil {
			return nil, err
		}
		r.job = findJobOfRun(jobs, r, described)
		if r.job == nil {
			r.setStandIn(math.MaxUint64-uint64(len(runs)), described, now.Spec)
			if !sourceRules.Decide(sourceCase{now.Spec, r.job.ID, r.job.Spec, now.takesOnlyOwnAttempts, now.freshRun != 0, false}).Then {
				continue
			}
			standIns = append(standIns, r)
		}
		runs = append(runs, r)
	}
	if len(standIns) > 0 {
		judgeStandIns(now, standIns, out)
	}
	return runs, nil
}

func readTableRun(ctx context.Context, blobs dataset.Blobs, digest []byte) (r *tableRun, described *volleyv1.JobSpec, _ error) {
	file, err := blobs.Open(ctx, digest)
	if err != nil {
		return nil, nil, err
	}
	defer file.Close()
	content, err := io.ReadAll(file)
	if err != nil {
		return nil, nil, err
	}
	r = &tableRun{TableRun: new(volleyv1.TableRun), comparesPackages: true}
	described = new(volleyv1.JobSpec)
	if err := proto.Unmarshal(content, r.TableRun); err != nil {
		return nil, nil, request.Invalid("results.history: %v", err)
	}
	if err := proto.Unmarshal(r.GetSpec(), described); err != nil {
		return nil, nil, request.Invalid("results.history: %v", err)
	}
	return r, described, nil
}

// findJobOfRun returns nil unless the job is among those that are compared. Its own verdict has more to go by.
func findJobOfRun(jobs []*earlierJob, r *tableRun, described *volleyv1.JobSpec) *earlierJob {
	for _, j := range jobs {
		if j.facts.Created == r.GetFacts().GetCreatedAt() && j.Spec.GetProvenance().GetWatchedAt() == described.GetProvenance().GetWatchedAt() {
			return j
		}
	}
	return nil
}

func (r *tableRun) setStandIn(id uint64, described, now *volleyv1.JobSpec) {
	spec, comparesPackages := tablespec.Localize(described, now)
	f := r.GetFacts()
	r.isStandIn = true
	r.comparesPackages = comparesPackages
	r.job = &earlierJob{Progress: jobresults.Progress{ID: id, Spec: spec}, facts: &reuse.Job{
		ID: id, Spec: spec, Created: f.GetCreatedAt(), Started: cmp.Or(f.GetStartedAt(), reuse.Never), Stopped: f.GetSeenAt(),
		HasResults: true, Reuses: f.GetReuses(), Reads: f.GetReads(), NodeFacts: f.GetNodeFacts(),
	}}
}

func judgeStandIns(now *comparison, runs []*tableRun, out *plan) {
	facts := make([]*reuse.Job, len(runs))
	jobs := make([]*earlierJob, len(runs))
	for i, r := range runs {
		facts[i] = r.job.facts
		jobs[i] = r.job
	}
	verdicts := reuse.CompareRuns(now.facts, facts)
	for i, j := range jobs {
		j.verdict = verdicts[i]
		if now.Spec.GetProvenance().GetAccept() { // the new job vouches for their rows, so it inherits what they have read
			verdicts[i].Same = true
		}
	}
	p := now.Spec.GetProvenance()
	if p.GetTracking() != nil {
		p.Tracking.Inherited = reads.Merge(p.GetTracking().GetInherited(), reuse.InheritReads(now.facts, facts, verdicts))
	}
	if p.GetNodeCheck() != nil {
		inherited := append(p.GetNodeCheck().GetInherited(), reuse.InheritNodeFacts(facts, verdicts)...)
		slices.SortStableFunc(inherited, nodefacts.Compare)
		p.NodeCheck.Inherited = slices.CompactFunc(inherited, func(a, b *volleyv1.NodeFact) bool { return nodefacts.Compare(a, b) == 0 })
	}
	if out.response.GetProbe() == nil {
		first := len(out.response.GetWarnings())
		askForProbe(out.response, now, jobs)
		for i := first; i < len(out.response.GetWarnings()); i++ {
			for _, r := range runs {
				out.response.Warnings[i].Text = r.nameIn(out.response.Warnings[i].GetText())
			}
		}
	}
}
