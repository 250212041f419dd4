// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type rmOptions struct {
	all       bool
	olderThan time.Duration
	name      string
	states    []string
	dryRun    bool
	store     string
	hosts     bool
	force     bool
	forget    bool
}

func newRmCommand(a *app) *cobra.Command {
	var o rmOptions
	c := &cobra.Command{
		Use:   "rm [JOB...]",
		Short: "Delete jobs that have ended",
		Long: `Delete jobs that have ended, with their output, results, working directories and
checkpoints. Name the jobs, or select them with flags. Flags select among your own jobs,
unless you are an operator.

Results that another job has reused stay with that job, with their output, files and
checkpoints, until it is deleted too. A job is kept if it is pinned, or if pinned
checkpoints would go with it.

The space is freed within seconds, in the caches of nodes too. Nodes that are not connected
delete logs and working directories a week after they have reconnected. Checkpoints in a
store that the coordinator lacks stay unless --store or VOLLEY_STORE says where they are.

With --hosts it deletes no job, but what Volley keeps on the SSH hosts and login nodes of this
folder, or on the hosts that you name. "volley du" lists that. It refuses while jobs run or
results exist only there. The program and the cache stay while another project uses them.`,
		Example:           "  volley rm 3 4\n  volley rm --older-than 7d\n  volley rm --all --state failed --dry-run\n  volley recall && volley rm --hosts",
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
	f.BoolVar(&o.hosts, "hosts", false, "remove what Volley keeps on hosts; the arguments are hosts")
	f.BoolVar(&o.force, "force", false, "with --hosts: also delete the files that tasks have left, and forget a named host that does not answer")
	f.BoolVar(&o.forget, "forget", false, "with --hosts: only forget the named hosts, and delete nothing there")
	c.MarkFlagsMutuallyExclusive("force", "forget")
	for _, ofJobs := range []string{"all", "older-than", "name", "state", "store", "output"} {
		c.MarkFlagsMutuallyExclusive("hosts", ofJobs)
	}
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
	case o.forget && (!o.hosts || len(names) == 0):
		return usagef("--forget is for named hosts, as in `volley rm --hosts gpu3 --forget`")
	case o.hosts:
		return runRmHosts(ctx, a, names, o)
	case o.force:
		return usagef("--force is only for --hosts")
	case len(names) > 0 && described:
		return usagef("name jobs or select them with flags, not both")
	case len(names) == 0 && !described:
		return usagef("name the jobs to delete, or give --all, --older-than, --name or --state%s", suggestNewestJob(ctx, a))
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
	me, err := s.CertifiedUser(ctx)
	if err != nil {
		return nil, err
	}
	var steps []*volleyv1.Job // last, since most go with their flow
	before := time.Now().Add(-olderThan).UnixMilli()
	for j, err := range s.List(ctx, req) {
		if err != nil {
			return nil, err
		}
		if !client.Terminal(j.State) || j.StoppedAt > before || !isOwnJob(me, j) && !isOperator(me) {
			continue
		}
		if j.GetFlowId() != "" {
			steps = append(steps, j)
		} else {
			jobs = append(jobs, j)
		}
	}
	return append(jobs, steps...), nil
}

// deleteBatch is how many jobs one call deletes.
const deleteBatch = 500

// deleteJobs deletes jobs with their checkpoints and returns those deleted. A job that must be
// kept is an error if the user named it, and a warning otherwise.
func deleteJobs(ctx context.Context, a *app, s *session, jobs []*volleyv1.Job, store string, named bool) (gone []*volleyv1.Job, err error) {
	var withCheckpoints int // deleted jobs whose checkpoints could not be looked for
	defer func() {
		if withCheckpoints > 0 {
			fmt.Fprintf(a.err, "the checkpoints of %s stay if they are in a store that the coordinator lacks: `volley checkpoint gc --store STORE` deletes those that are not pinned\n",
				render.Plural(withCheckpoints, "job"))
		}
	}()
	for batch := range slices.Chunk(jobs, deleteBatch) {
		saved, err := findJobCheckpoints(ctx, a, s, batch, store)
		if err != nil {
			return gone, err
		}
		deleted, err := deleteBatchOfJobs(ctx, a, s, batch, saved, named)
		gone = append(gone, deleted...)
		for _, j := range deleted {
			if saved.inUnknownStore[j.GetId()] {
				withCheckpoints++
			}
		}
		// Last, so that a job that cannot be deleted keeps them.
		if err := errors.Join(err, saved.removeUnneeded(ctx, s, deleted)); err != nil {
			return gone, err
		}
	}
	return gone, nil
}

// deleteBatchOfJobs is deleteJobs for the jobs of one call, and leaves their checkpoints.
func deleteBatchOfJobs(ctx context.Context, a *app, s *session, batch []*volleyv1.Job, saved *jobCheckpoints, named bool) (gone []*volleyv1.Job, err error) {
	remove := func(jobs ...*volleyv1.Job) error {
		if err := saved.checkMayGo(idsOf(jobs), idsOf(gone)); err != nil {
			return err
		}
		if err := deleteWithFiles(ctx, s, jobs); err != nil {
			return err
		}
		gone = append(gone, jobs...)
		return nil
	}
	err = remove(batch...)
	if err == nil || named || client.Kind(err) != client.Refused && client.Kind(err) != client.NotFound {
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
	return gone, nil
}

func idsOf(jobs []*volleyv1.Job) []string {
	ids := make([]string, len(jobs))
	for i, j := range jobs {
		ids[i] = j.Id
	}
	return ids
}

// jobCheckpoints are the checkpoints that some jobs show: their own, and those of reused results.
type jobCheckpoints struct {
	// repo and users are nil if none of the jobs has checkpoints, and repo also if the store is not known.
	repo  *clusterCheckpoints
	users *resultUsers
	// tasks has the tasks with checkpoints, by the id of the job that shows them.
	tasks map[string][]storedTask
	// pinned counts the pinned checkpoints of each of those tasks.
	pinned map[storedTask]int
	// inUnknownStore has the ids of the jobs with `checkpoint:` if the store is not known.
	inUnknownStore map[string]bool
}

func findJobCheckpoints(ctx context.Context, a *app, s *session, jobs []*volleyv1.Job, store string) (*jobCheckpoints, error) {
	c := &jobCheckpoints{tasks: map[string][]storedTask{}, pinned: map[storedTask]int{}, inUnknownStore: map[string]bool{}}
	details, err := s.Describe(ctx, true, idsOf(jobs)...)
	if err != nil {
		return nil, err
	}
	details = slices.DeleteFunc(details, func(d *volleyv1.JobDetail) bool { return d.GetSpec().GetCheckpoint() == nil })
	if len(details) == 0 {
		return c, nil
	}
	c.repo, err = openCheckpoints(ctx, a, s.Client, s.Location(), store)
	if errors.Is(err, errNoCheckpoints) {
		return c, nil
	}
	if err != nil && !errors.Is(err, errStoreUnknown) {
		return nil, err
	}
	if c.users, err = findResultUsers(ctx, s); err != nil {
		return nil, err
	}
	for _, d := range details {
		id := d.GetJob().GetId()
		if c.repo == nil {
			c.inUnknownStore[id] = true
			continue
		}
		for _, origin := range append([]string{id}, c.users.origins[id]...) {
			if err := c.addTasks(ctx, id, origin); err != nil {
				return nil, err
			}
		}
	}
	return c, nil
}

// addTasks adds those tasks of origin that have checkpoints and that job shows.
func (c *jobCheckpoints) addTasks(ctx context.Context, job, origin string) error {
	tasks, err := c.repo.tasksOf(ctx, origin)
	if err != nil {
		return err
	}
	for _, task := range tasks {
		if !c.users.shows(job, task) {
			continue
		}
		c.tasks[job] = append(c.tasks[job], task)
		if _, counted := c.pinned[task]; counted {
			continue
		}
		if _, c.pinned[task], err = c.repo.countCommits(ctx, task); err != nil {
			return err
		}
	}
	return nil
}

// checkMayGo refuses to delete jobs that are the last to show checkpoints which are pinned, or which an
// unfinished job starts from. deleted are the jobs that have gone since c was found.
func (c *jobCheckpoints) checkMayGo(jobs, deleted []string) error {
	going := map[string]bool{}
	for _, id := range slices.Concat(jobs, deleted) {
		going[id] = true
	}
	for _, id := range jobs {
		if c.inUnknownStore[id] && c.users.startedFromBy[id] != "" {
			return refusedf("job %s has checkpoints that job %s starts from", id, c.users.startedFromBy[id])
		}
		pinned, flags := 0, "--pinned"
		for _, task := range c.tasks[id] {
			if c.users.isShown(task, going) {
				continue
			}
			if user := c.users.startedFromBy[task.job]; user != "" {
				return refusedf("job %s has checkpoints that job %s starts from", id, user)
			}
			pinned += c.pinned[task]
			if len(jobs) > 1 && c.pinned[task] > 0 && c.users.isShown(task, map[string]bool{id: true}) {
				flags = "--pinned --shared"
			}
		}
		if pinned > 0 {
			return refusedf("job %s has %s; `volley checkpoint rm %s %s` deletes them", id, render.Plural(pinned, "pinned checkpoint"), id, flags)
		}
	}
	return nil
}

// removeUnneeded deletes those checkpoints of deleted jobs that no other job needs.
func (c *jobCheckpoints) removeUnneeded(ctx context.Context, s *session, deleted []*volleyv1.Job) error {
	if len(c.tasks) == 0 || len(deleted) == 0 {
		return nil
	}
	failed := func(j *volleyv1.Job, err error) error {
		return fmt.Errorf("delete the checkpoints of job %s, which is deleted: %w; `volley checkpoint gc` deletes them later", j.GetId(), err)
	}
	users, err := findResultUsers(ctx, s) // again: a job may have reused results up to the deletion
	if err != nil {
		return failed(deleted[0], err)
	}
	removed := map[storedTask]bool{}
	for _, j := range deleted {
		for _, task := range c.tasks[j.GetId()] {
			if removed[task] || users.isNeeded(task) {
				continue
			}
			removed[task] = true
			if _, _, err := c.repo.Remove(ctx, c.repo.historyName(task), 0, false); err != nil {
				return failed(j, err)
			}
		}
	}
	return nil
}
