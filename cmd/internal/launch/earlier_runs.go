// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/detached"
	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/cmd/internal/submit"
	"github.com/volley-batch/volley/internal/job/fields"
	"github.com/volley-batch/volley/internal/job/provenance"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Status reasons for jobs that a run terminates. They are stored in the journal.
const (
	ReasonInterrupted = "Interrupted by user"
	ReasonSuperseded  = "Superseded by a later run"
)

// stoppingRunTimeout bounds the wait for a terminated job: one whose node is lost ends only with its leases.
const stoppingRunTimeout = 15 * time.Second

// Superseded is the job of a killed run that a later run ends. That run reuses its finished tasks; the others would
// run twice.
type Superseded struct {
	Job *volleyv1.Job
	// DifferingSettings are the keys of the job file that alone keep its running tasks from being taken over.
	DifferingSettings []string
	// IsStartedOver says that the later run reuses nothing.
	IsStartedOver bool
}

// earlierRuns deals with the unfinished jobs that killed runs of a job file have left.
type earlierRuns struct {
	onSupersede func(Superseded)
	// kept is the job that may be taken over, or nil.
	kept       *volleyv1.Job
	superseded []Superseded
}

// endOrKeep ends the unfinished jobs with the name and project of j, except one that takeOverOrEnd decides about. It
// ends none for a job that is known to be refused.
func (e *earlierRuns) endOrKeep(ctx context.Context, c *client.Client, j *submit.Job, stateDir string) error {
	checkOnce := sync.OnceValue(func() error { return (&submit.Submitter{Client: c}).CheckEarly(ctx, j) })
	for job, err := range c.List(ctx, &volleyv1.ListJobsRequest{Name: j.Spec.GetName(), States: folder.UnfinishedStates}) {
		if err != nil {
			return err
		}
		if isOfOwnSubmit := folder.IsStarted(stateDir, cmp.Or(job.GetFlowId(), job.GetId())); isOfOwnSubmit {
			continue
		}
		earlier, err := c.Job(ctx, client.Ref{ID: job.GetId()})
		if err != nil {
			return err
		}
		if earlier.GetSpec().GetProvenance() != nil && !provenance.SameProject(earlier.GetSpec(), j.Spec) {
			continue
		}
		if provenance.AreOtherLines(earlier.GetSpec(), j.Spec) {
			continue
		}
		if err := checkOnce(); err != nil {
			return err
		}
		old := Superseded{Job: job, IsStartedOver: !j.Reuses()}
		if e.kept == nil && j.Reuses() && hasTasksInPool(job, j.Spec) {
			old.DifferingSettings = fields.DifferingSettings(moveToHostsOf(ctx, c, earlier, j), j.Spec)
			if len(old.DifferingSettings) == 0 {
				e.kept = job
				continue
			}
		}
		if err := e.supersede(ctx, c, old); err != nil {
			return err
		}
	}
	return nil
}

// moveToHostsOf gives the job of a killed run the hosts of j if these include its own, and returns its spec after that.
func moveToHostsOf(ctx context.Context, c *client.Client, earlier *volleyv1.JobDetail, j *submit.Job) *volleyv1.JobSpec {
	id := earlier.GetJob().GetId()
	if !j.Target().GetSharesHosts() || detached.PoolOfJob(earlier.GetSpec()) == j.Target().GetName() {
		return earlier.GetSpec()
	}
	_ = putPoolAndMoveJob(ctx, c, id, j.Target()) // a job that stays differs in its placement
	moved, _ := c.Job(ctx, client.Ref{ID: id})
	return cmp.Or(moved, earlier).GetSpec()
}

// hasTasksInPool reports whether tasks of a killed run's job may still run. Those on this machine have ended with it.
func hasTasksInPool(job *volleyv1.Job, spec *volleyv1.JobSpec) bool {
	return !job.GetCancelled() && folder.HasActiveTasks(job) && namesPool(spec)
}

func namesPool(spec *volleyv1.JobSpec) bool { return len(listPools(spec)) > 0 }

// listPools returns the pools that a job and its steps name.
func listPools(spec *volleyv1.JobSpec) (names []string) {
	if pool := spec.GetPlacement().GetPool(); pool != "" {
		names = append(names, pool)
	}
	for _, step := range spec.GetFlow().GetSteps() {
		names = append(names, listPools(step.GetSpec())...)
	}
	return names
}

// takeOverOrEnd reports whether the kept job does the work of j, with the same values of secrets. Otherwise it ends it.
func (e *earlierRuns) takeOverOrEnd(ctx context.Context, submitter *submit.Submitter, j *submit.Job) (isTaken bool, _ error) {
	if e.kept == nil {
		return false, nil
	}
	old := Superseded{Job: e.kept}
	// An error may be about the table that the job still writes. The submit reports any other.
	plan, _ := submitter.Plan(ctx, j)
	if plan.GetSameWork() && plan.GetLiveJobId() == e.kept.GetId() {
		old.DifferingSettings = plan.GetDifferingSettings()
		if len(old.DifferingSettings) == 0 {
			return true, nil
		}
	}
	if err := e.supersede(ctx, submitter.Client, old); err != nil {
		return false, err
	}
	_ = awaitStoppingRuns(ctx, submitter.Client, e.kept.GetName()) // what its hosts report later runs again
	j.NoteTableChanged()
	return false, nil
}

func (e *earlierRuns) supersede(ctx context.Context, c *client.Client, old Superseded) error {
	e.superseded = append(e.superseded, old)
	e.onSupersede(old)
	if err := c.Terminate(ctx, old.Job.GetId(), ReasonSuperseded); client.Kind(err) != client.Refused {
		return err
	}
	return nil
}

// awaitStoppingRuns waits for the terminated jobs of a name. Until they have ended, they add results and change their table.
func awaitStoppingRuns(ctx context.Context, c *client.Client, name string) error {
	ctx, cancel := context.WithTimeout(ctx, stoppingRunTimeout)
	defer cancel()
	for job, err := range c.List(ctx, &volleyv1.ListJobsRequest{Name: name, States: folder.UnfinishedStates}) {
		if err != nil {
			return err
		}
		if !job.GetTerminated() || job.GetHidden() {
			continue
		}
		for _, err := range c.Watch(ctx, job.GetId(), time.Second) {
			if err != nil {
				return err
			}
		}
	}
	return nil
}
