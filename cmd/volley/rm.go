// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type rmOptions struct {
	all       bool
	olderThan time.Duration
	name      string
	states    []string
	dryRun    bool
	store     string
}

func newRmCommand(a *app) *cobra.Command {
	var o rmOptions
	c := &cobra.Command{
		Use:   "rm [JOB...]",
		Short: "Delete jobs that have ended",
		Long: `Delete jobs that have ended, with their output, results, working directories and
checkpoints. Name the jobs, or select them with flags. Flags select among your own jobs,
unless you are an operator.

Results that another job has reused stay with that job, and their output stays on
disk until that job is deleted too. Jobs with pinned checkpoints are kept. Nodes
that are not connected delete their files a week after they have reconnected.`,
		Example:           "  volley rm 3 4\n  volley rm --older-than 7d\n  volley rm --all --state failed --dry-run",
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: completeJob(a, 0),
		RunE:              func(cmd *cobra.Command, args []string) error { return runRm(cmd.Context(), a, args, o) },
	}
	a.outputFlag(c, "table", listFormats)
	f := c.Flags()
	f.BoolVar(&o.all, "all", false, "delete all jobs that have ended")
	durationFlag(f, &o.olderThan, "older-than", 0, "delete jobs that ended longer ago than this `duration`, as in 12h or 7d")
	f.StringVar(&o.name, "name", "", "delete jobs with this `name`; a * at the end matches anything")
	f.StringSliceVarP(&o.states, "state", "s", nil, "delete jobs in these `states`: succeeded, failed")
	f.BoolVar(&o.dryRun, "dry-run", false, "list what would be deleted, and delete nothing")
	f.StringVar(&o.store, "store", "", "`directory` or s3://BUCKET/PREFIX where the workers of a cluster keep checkpoints (default: $VOLLEY_STORE)")
	registerFlagCompleter(a, c, "name", offerNames)
	completeWords(c, "state", "succeeded, failed")
	return c
}

func runRm(ctx context.Context, a *app, names []string, o rmOptions) error {
	format, err := a.format()
	if err != nil {
		return err
	}
	described := o.all || o.olderThan > 0 || o.name != "" || len(o.states) > 0
	switch {
	case len(names) > 0 && described:
		return usagef("name jobs or select them with flags, not both")
	case len(names) == 0 && !described:
		return usagef("name the jobs to delete, or give --all, --older-than, --name or --state")
	}
	req, err := (&lsOptions{states: o.states, name: o.name, sort: "created"}).request(time.Now())
	if err != nil {
		return err
	}
	return a.withSession(ctx, func(s *session) error {
		var jobs []*volleyv1.Job
		if len(names) > 0 {
			jobs, err = namedJobs(ctx, a, s, names)
		} else {
			jobs, err = endedJobs(ctx, s, req, o.olderThan)
		}
		if err != nil {
			return err
		}
		if !o.dryRun {
			if jobs, err = deleteJobs(ctx, a, s, jobs, o.store, len(names) > 0); err != nil {
				return err
			}
		}
		if o.dryRun || format != render.FormatTable && format != render.FormatWide {
			return printList(a, format, "jobs", jobListing(time.Now()), render.Slice(jobs))
		}
		a.printf("%s deleted\n", render.Plural(len(jobs), "job"))
		return nil
	})
}

func namedJobs(ctx context.Context, a *app, s *session, names []string) ([]*volleyv1.Job, error) {
	ids, err := resolveJobIDs(ctx, s, a.err, "rm", names)
	if err != nil {
		return nil, err
	}
	slices.Sort(ids)
	var jobs []*volleyv1.Job
	for _, id := range slices.Compact(ids) {
		d, err := s.Job(ctx, client.Ref{ID: id})
		if err != nil {
			return nil, err
		}
		if err := checkMayChange(d.Job); err != nil {
			return nil, err
		}
		if !client.Terminal(d.Job.State) {
			return nil, &client.Error{Kind: client.Refused, Msg: fmt.Sprintf("job %s has not ended: `volley cancel %s --terminate` ends it", id, id)}
		}
		jobs = append(jobs, d.Job)
	}
	return jobs, nil
}

func endedJobs(ctx context.Context, s *session, req *volleyv1.ListJobsRequest, olderThan time.Duration) (jobs []*volleyv1.Job, err error) {
	me, err := certifiedUser(ctx, s)
	if err != nil {
		return nil, err
	}
	before := time.Now().Add(-olderThan).UnixMilli()
	for j, err := range s.List(ctx, req) {
		if err != nil {
			return nil, err
		}
		if !client.Terminal(j.State) || j.StoppedAt > before || !isOwnJob(me, j) && !isOperator(me) {
			continue
		}
		jobs = append(jobs, j)
	}
	return jobs, nil
}

// deleteBatch is how many jobs one call deletes.
const deleteBatch = 500

// deleteJobs deletes jobs with their checkpoints and returns those deleted. A job that must be
// kept is an error if the user named it, and a warning otherwise.
func deleteJobs(ctx context.Context, a *app, s *session, jobs []*volleyv1.Job, store string, named bool) (gone []*volleyv1.Job, err error) {
	for batch := range slices.Chunk(jobs, deleteBatch) {
		saved, err := findJobCheckpoints(ctx, a, s, batch, store)
		if err != nil {
			return gone, err
		}
		remove := func(jobs ...*volleyv1.Job) error {
			for _, j := range jobs {
				if err := saved.keepReason[j.Id]; err != nil {
					return err
				}
			}
			if err := s.deleteJobs(ctx, jobs); err != nil {
				return err
			}
			gone = append(gone, jobs...)
			return saved.remove(ctx, jobs) // last, so that a job that cannot be deleted keeps them
		}
		err = remove(batch...)
		if err == nil {
			continue
		}
		if named || client.Kind(err) != client.Refused && client.Kind(err) != client.NotFound {
			return gone, err
		}
		for _, j := range batch { // a batch is atomic: retry each job by itself
			switch err := remove(j); {
			case err == nil:
			case client.Kind(err) == client.Refused:
				fmt.Fprintf(a.err, "%s: not deleted\n", err)
			case client.Kind(err) != client.NotFound:
				return gone, err
			}
		}
	}
	return gone, nil
}

func idsOf(jobs []*volleyv1.Job) []string {
	ids := make([]string, len(jobs))
	for i, j := range jobs {
		ids[i] = j.Id
	}
	return ids
}

// jobCheckpoints are the checkpoints that some jobs have in the store.
type jobCheckpoints struct {
	repo *clusterCheckpoints // nil if none of the jobs has checkpoints
	// histories has their names in the store, by job id.
	histories map[string][]string
	// keepReason has, by job id, the reason why a job's checkpoints, and so the job, cannot be
	// deleted.
	keepReason map[string]error
}

func findJobCheckpoints(ctx context.Context, a *app, s *session, jobs []*volleyv1.Job, store string) (*jobCheckpoints, error) {
	c := &jobCheckpoints{histories: map[string][]string{}, keepReason: map[string]error{}}
	details, err := s.Describe(ctx, true, idsOf(jobs)...)
	if err != nil {
		return nil, err
	}
	details = slices.DeleteFunc(details, func(d *volleyv1.JobDetail) bool { return d.GetSpec().GetCheckpoint() == nil })
	if len(details) == 0 {
		return c, nil
	}
	if c.repo, err = openCheckpoints(ctx, a, s, store); err != nil {
		return nil, err
	}
	for _, d := range details {
		id, pinned := d.Job.GetId(), 0
		for line, err := range c.repo.jobHistories(ctx, id) {
			if err != nil {
				return nil, err
			}
			commits, err := c.repo.Commits(ctx, line)
			if err != nil {
				return nil, err
			}
			for _, commit := range commits {
				if commit.GetPinned() {
					pinned++
				}
			}
			c.histories[id] = append(c.histories[id], line)
		}
		if pinned > 0 {
			c.keepReason[id] = refusedf("job %s has %s; `volley checkpoint rm %s --pinned` deletes them", id, render.Plural(pinned, "pinned checkpoint"), id)
		}
	}
	return c, c.findDependents(ctx, s)
}

// findDependents keeps the jobs whose checkpoints an unfinished job starts from.
func (c *jobCheckpoints) findDependents(ctx context.Context, s *session) error {
	if len(c.histories) == 0 {
		return nil
	}
	var jobs []*volleyv1.Job
	for j, err := range s.List(ctx, &volleyv1.ListJobsRequest{States: unfinishedStates}) {
		if err != nil {
			return err
		}
		jobs = append(jobs, j)
	}
	for batch := range slices.Chunk(jobs, deleteBatch) {
		users, err := s.Describe(ctx, true, idsOf(batch)...)
		if err != nil {
			return err
		}
		for _, d := range users {
			for _, from := range d.GetSpec().GetCheckpoint().GetSources() {
				if id := from.GetJobId(); len(c.histories[id]) > 0 {
					c.keepReason[id] = refusedf("job %s has checkpoints that job %s starts from", id, d.Job.GetId())
				}
			}
		}
	}
	return nil
}

func (c *jobCheckpoints) remove(ctx context.Context, jobs []*volleyv1.Job) error {
	for _, j := range jobs {
		for _, line := range c.histories[j.Id] {
			if _, _, err := c.repo.Remove(ctx, line, 0, false); err != nil {
				return fmt.Errorf("delete the checkpoints of job %s, which is deleted: %w; `volley checkpoint gc` deletes them later", j.Id, err)
			}
		}
	}
	return nil
}
