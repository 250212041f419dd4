// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/checkpoint"
)

func newCheckpointCommand(a *app) *cobra.Command {
	var store string
	c := newCommandGroup(&cobra.Command{
		Use:   "checkpoint COMMAND",
		Short: "List, fetch, pin and delete checkpoints",
		Long: `With checkpoint: in the job file, each attempt of a task resumes from the last
checkpoint. These commands manage the checkpoints in the store.`,
		Example: "  volley checkpoint ls 3\n  volley checkpoint get 3:17 model",
	}, newCheckpointLsCommand(a, &store), newCheckpointGetCommand(a, &store), newCheckpointForkCommand(a), newCheckpointPinCommand(a, &store), newCheckpointRmCommand(a, &store), newCheckpointGCCommand(a, &store), newCheckpointCommitCommand(a))
	c.PersistentFlags().StringVar(&store, "store", "", "the workers' store: a `directory` or s3://BUCKET/PREFIX (default: $VOLLEY_STORE, or the store in .volley)")
	return c
}

// checkpointSet is the checkpoint histories of a job's tasks in the store, by task index.
type checkpointSet struct {
	repo      *clusterCheckpoints
	histories map[uint64]taskHistory
	job       *volleyv1.Job
	// folder is the directory of the selected rank: all ranks of a multi-node job share one
	// history.
	folder string
	// recorded is the newest checkpoint number that the coordinator knows for the selected (or
	// first) task, or 0.
	recorded uint64
}

func (l *checkpointSet) taskRef(index uint64) string {
	if l.job.GetArray() {
		return fmt.Sprintf("%s:%d", l.job.GetId(), index)
	}
	return l.job.GetId()
}

// withCheckpoints finds the checkpoints of a job, or of one of its tasks.
func withCheckpoints(ctx context.Context, a *app, store, name string, do func(*session, *checkpointSet) error) error {
	return a.withSession(ctx, func(s *session) error {
		ref, err := resolveJob(ctx, s, a.err, name)
		if err != nil {
			return err
		}
		d, err := s.Job(ctx, ref)
		if err != nil {
			return err
		}
		if err := checkMayRead(d.Job); err != nil {
			return err
		}
		saved, err := openCheckpoints(ctx, a, s.Client, s.Location(), cmp.Or(store, poolStoreOfJob(s.Location(), d.GetSpec())))
		if err != nil {
			return err
		}
		l := &checkpointSet{repo: saved, job: d.Job, recorded: d.GetChild().GetSaved().GetNumber()}
		if ref.Rank {
			l.folder = checkpoint.RankFolder(ref.Index)
		}
		switch h := historyOf(d.Job.GetId(), d.GetChild()); {
		case ref.Rank:
			h.index = 0
			l.histories = map[uint64]taskHistory{0: h}
		case ref.Child:
			l.histories = map[uint64]taskHistory{ref.Index: h}
		default:
			if l.histories, err = saved.historiesOf(ctx, s, d.Job); err != nil {
				return err
			}
		}
		return do(s, l)
	})
}

// singleTask returns the history of the selected task. It fails for a whole array.
func (l *checkpointSet) singleTask(command string) (taskHistory, error) {
	if l.job.GetArray() && len(l.histories) != 1 {
		return taskHistory{}, usagef("job %s is an array: name a task, as in `volley checkpoint %s %s`", l.job.GetId(), command, refAt(l.job, 0))
	}
	for _, h := range l.histories {
		return h, nil
	}
	return taskHistory{}, &client.Error{Kind: client.NotFound, Msg: fmt.Sprintf("job %s has no checkpoints", l.job.GetId()) + l.wrongStoreHint(0)}
}

// resolveNumber returns the number of a checkpoint of a task; 0 stands for its newest. The history of a
// reused result may have newer ones, which are not its own.
func (l *checkpointSet) resolveNumber(ctx context.Context, h taskHistory, number uint64) (uint64, error) {
	if h.last == 0 {
		return number, nil
	}
	commits, err := l.repo.commitsOf(ctx, h)
	if err != nil {
		return 0, err
	}
	for _, c := range slices.Backward(commits) {
		if number == 0 || c.GetNumber() == number {
			return c.GetNumber(), nil
		}
	}
	return 0, l.notFoundError(checkpoint.ErrNoCheckpoint, cmp.Or(number, h.last))
}

// wrongStoreHint warns that this may be the wrong store if the coordinator knows a later
// checkpoint than the store's newest. Otherwise it is empty.
func (l *checkpointSet) wrongStoreHint(newest uint64) string {
	if newest >= l.recorded {
		return ""
	}
	return fmt.Sprintf(" in this store, but the coordinator has recorded number %d: check that --store, or %s, names the store of its workers; if it does, they were deleted", l.recorded, storeVariable)
}

func newCheckpointLsCommand(a *app, store *string) *cobra.Command {
	c := &cobra.Command{
		Use:               "ls [JOB[:INDEX]]",
		Short:             "List the checkpoints of a job, or of all jobs",
		Long:              "List the checkpoints in the store of a job's tasks, or of all jobs, oldest first for each task.",
		Example:           "  volley checkpoint ls 3:17\n  volley checkpoint ls",
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: completeTask(a, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			format, err := a.format()
			if err != nil {
				return err
			}
			if len(args) == 0 {
				return listAllCheckpoints(cmd.Context(), a, *store, format)
			}
			return withCheckpoints(cmd.Context(), a, *store, args[0], func(_ *session, l *checkpointSet) error {
				rows, err := l.listAll(cmd.Context())
				if err != nil {
					return err
				}
				newest := uint64(0)
				for _, c := range rows {
					newest = max(newest, c.GetNumber())
				}
				err = printCheckpoints(a, format, rows)
				if text := l.wrongStoreHint(newest); err == nil && text != "" {
					fmt.Fprintf(a.err, "there is no newer checkpoint%s\n", text)
				}
				return err
			})
		},
	}
	a.outputFlag(c, "table", listFormats)
	return c
}

// listAllCheckpoints lists the checkpoints of all jobs that are not hidden. Those that no job shows any more are for
// operators, since nobody knows whose they were.
func listAllCheckpoints(ctx context.Context, a *app, store string, format render.Format) error {
	return a.withSession(ctx, func(s *session) error {
		saved, err := openCheckpoints(ctx, a, s.Client, s.Location(), store)
		if err != nil {
			return err
		}
		me, err := s.CertifiedUser(ctx)
		if err != nil {
			return err
		}
		tasks, err := saved.tasksOf(ctx, "")
		if err != nil {
			return err
		}
		users, err := findResultUsers(ctx, s)
		if err != nil {
			return err
		}
		jobs := map[string]*checkpointSet{}
		setOf := func(id string) *checkpointSet {
			if jobs[id] == nil {
				jobs[id] = &checkpointSet{repo: saved, histories: map[uint64]taskHistory{}, job: cmp.Or(users.jobs[id], &volleyv1.Job{Id: id})}
			}
			return jobs[id]
		}
		for _, task := range tasks {
			if users.jobs[task.job] == nil && (users.isShown(task, nil) || me != nil && !isOperator(me)) {
				continue
			}
			l := setOf(task.job)
			l.histories[refAt(l.job, task.index).Index] = taskHistory{storedTask: task}
			l.job.Array = l.job.GetArray() || task.index > 0
		}
		hasHistories := map[string]bool{}
		for _, task := range tasks {
			hasHistories[task.job] = true
		}
		for id, origins := range users.origins {
			if !users.jobs[id].GetHidden() && slices.ContainsFunc(origins, func(origin string) bool { return hasHistories[origin] }) {
				l := setOf(id)
				if l.histories, err = saved.historiesOf(ctx, s, l.job); err != nil {
					return err
				}
			}
		}
		var rows []*volleyv1.CheckpointInfo
		byNumber := func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) }
		for _, id := range slices.SortedFunc(maps.Keys(jobs), byNumber) {
			if jobs[id].job.GetHidden() {
				continue
			}
			more, err := jobs[id].listAll(ctx)
			if err != nil {
				return err
			}
			rows = append(rows, more...)
		}
		return printCheckpoints(a, format, rows)
	})
}

func printCheckpoints(a *app, format render.Format, rows []*volleyv1.CheckpointInfo) error {
	pinned := slices.ContainsFunc(rows, (*volleyv1.CheckpointInfo).GetPinned)
	return printList(a, format, "checkpoints", checkpointListing(time.Now(), pinned), render.Slice(rows))
}

// listAll returns the checkpoints of each task, oldest first.
func (l *checkpointSet) listAll(ctx context.Context) (rows []*volleyv1.CheckpointInfo, err error) {
	for _, index := range slices.Sorted(maps.Keys(l.histories)) {
		commits, err := l.repo.commitsOf(ctx, l.histories[index])
		if err != nil {
			return nil, err
		}
		for _, c := range commits {
			info := &volleyv1.CheckpointInfo{
				Task: l.taskRef(index), Number: c.GetNumber(), TimeMs: c.GetTimeMs(), Metrics: c.GetNote().GetMetrics(),
				Files: c.GetFiles(), Bytes: c.GetBytes(), SentBytes: c.GetSent(), Node: c.GetNode(), Pinned: c.GetPinned(), Ranks: c.GetRanks(),
			}
			if note := c.GetNote(); note != nil {
				info.Step = note.Step
			}
			rows = append(rows, info)
		}
	}
	return rows, nil
}

// checkpointListing shows the PINNED column without -o wide only if pinned is set.
func checkpointListing(now time.Time, pinned bool) render.Listing[*volleyv1.CheckpointInfo] {
	type info = *volleyv1.CheckpointInfo
	number := func(n uint64) string { return strconv.FormatUint(n, 10) }
	return render.Listing[info]{
		Name: func(c info) string { return c.GetTask() + " " + number(c.GetNumber()) },
		Columns: []render.Column[info]{
			{Name: "TASK", Cell: info.GetTask},
			{Name: "NUMBER", Right: true, Cell: func(c info) string { return number(c.GetNumber()) }},
			{Name: "AGE", Right: true, Cell: func(c info) string { return render.Duration(now.Sub(time.UnixMilli(c.GetTimeMs())).Round(time.Second)) }},
			{Name: "STEP", Right: true, Cell: func(c info) string {
				if c.Step == nil {
					return ""
				}
				return number(c.GetStep())
			}},
			{Name: "FILES", Right: true, Cell: func(c info) string { return number(c.GetFiles()) }},
			{Name: "SIZE", Right: true, Cell: func(c info) string { return render.Bytes(int64(c.GetBytes())) }},
			{Name: "SENT", Right: true, Cell: func(c info) string { return render.Bytes(int64(c.GetSentBytes())) }},
			{Name: "METRICS", Cell: metricsText},
			{Name: "RANKS", Wide: true, Right: true, Cell: func(c info) string {
				if c.GetRanks() == 0 {
					return ""
				}
				return number(uint64(c.GetRanks()))
			}},
			{Name: "NODE", Wide: true, Cell: info.GetNode},
			{Name: "PINNED", Wide: !pinned, Cell: func(c info) string {
				if c.GetPinned() {
					return "yes"
				}
				return ""
			}},
		},
	}
}

func metricsText(c *volleyv1.CheckpointInfo) string {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(c.GetMetrics())) {
		out = append(out, fmt.Sprintf("%s=%.4g", name, c.GetMetrics()[name]))
	}
	return strings.Join(out, " ")
}

func newCheckpointGetCommand(a *app, store *string) *cobra.Command {
	var number uint64
	var lowest, highest string
	c := &cobra.Command{
		Use:   "get JOB[:INDEX] DIRECTORY",
		Short: "Write a checkpoint into a new directory",
		Long: `Write a task's newest checkpoint, or the one selected by a flag, into a new or empty
directory. A checkpoint of a multi-node job has one folder per rank; JOB#RANK fetches
the files of one rank.`,
		Example:           "  volley checkpoint get 3:17 model\n  volley checkpoint get 3:17 before --number 4\n  volley checkpoint get 3:17 best --lowest loss",
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: completeTask(a, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return withCheckpoints(cmd.Context(), a, *store, args[0], func(_ *session, l *checkpointSet) error {
				h, err := l.singleTask("get")
				if err != nil {
					return err
				}
				if metric := cmp.Or(lowest, highest); metric != "" {
					number, err = l.bestByMetric(cmd.Context(), h, metric, highest != "")
				} else {
					number, err = l.resolveNumber(cmd.Context(), h, number)
				}
				if err != nil {
					return err
				}
				c, err := l.repo.GetFolder(cmd.Context(), l.repo.historyName(h.storedTask), number, l.folder, args[1])
				if errors.Is(err, fs.ErrExist) {
					return usagef("%s is not empty: name a new directory", args[1])
				}
				if err != nil {
					return l.notFoundError(err, number)
				}
				a.printf("%s: checkpoint %d, %s in %s\n", args[1], c.GetNumber(), render.Bytes(int64(c.GetBytes())), render.Plural(c.GetFiles(), "file"))
				return nil
			})
		},
	}
	f := c.Flags()
	f.Uint64Var(&number, "number", 0, "`number` of the checkpoint (default: the newest)")
	f.StringVar(&lowest, "lowest", "", "fetch the checkpoint with the lowest value of this `metric` (see volley checkpoint ls)")
	f.StringVar(&highest, "highest", "", "fetch the checkpoint with the highest value of this `metric`")
	c.MarkFlagsMutuallyExclusive("number", "lowest", "highest")
	return c
}

// bestByMetric returns the number of the checkpoint with the lowest or highest value of a metric.
// The newest wins a tie.
func (l *checkpointSet) bestByMetric(ctx context.Context, h taskHistory, metric string, highest bool) (number uint64, err error) {
	commits, err := l.repo.commitsOf(ctx, h)
	if err != nil {
		return 0, err
	}
	var best float64
	for _, c := range commits {
		v, ok := c.GetNote().GetMetrics()[metric]
		if ok && !math.IsNaN(v) && (number == 0 || v == best || v > best == highest) {
			best, number = v, c.GetNumber()
		}
	}
	if number == 0 {
		return 0, &client.Error{Kind: client.NotFound, Msg: fmt.Sprintf("no checkpoint of this task has the metric %q: `volley checkpoint ls %s` lists the metrics", metric, l.job.GetId())}
	}
	return number, nil
}

// notFoundError rewords a missing checkpoint in terms of the user's arguments.
func (l *checkpointSet) notFoundError(err error, number uint64) error {
	if !errors.Is(err, checkpoint.ErrNoCheckpoint) {
		return err
	}
	for index := range l.histories {
		return &client.Error{Kind: client.NotFound, Err: err, Msg: fmt.Sprintf("task %s has no checkpoint %d: `volley checkpoint ls %s` lists them", l.taskRef(index), number, l.taskRef(index))}
	}
	return err
}

func newCheckpointPinCommand(a *app, store *string) *cobra.Command {
	var off bool
	c := &cobra.Command{
		Use:               "pin JOB[:INDEX] NUMBER",
		Short:             "Protect a checkpoint from deletion",
		Long:              "Keep a checkpoint until it is unpinned, regardless of keep: in the job file.",
		Example:           "  volley checkpoint pin 3:17 4\n  volley checkpoint pin 3:17 4 --off",
		Args:              cobra.ExactArgs(2),
		ValidArgsFunction: completeTask(a, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			number, err := strconv.ParseUint(args[1], 10, 64)
			if err != nil || number == 0 {
				return usagef("%q: want the number of a checkpoint, as `volley checkpoint ls` shows it", args[1])
			}
			return withCheckpoints(cmd.Context(), a, *store, args[0], func(_ *session, l *checkpointSet) error {
				if err := checkMayChange(l.job); err != nil {
					return err
				}
				h, err := l.singleTask("pin")
				if err != nil {
					return err
				}
				if _, err := l.resolveNumber(cmd.Context(), h, number); err != nil {
					return err
				}
				if err := l.repo.Pin(cmd.Context(), l.repo.historyName(h.storedTask), number, !off); err != nil {
					return l.notFoundError(err, number)
				}
				a.printf("checkpoint %d %s\n", number, map[bool]string{false: "pinned", true: "unpinned"}[off])
				return nil
			})
		},
	}
	c.Flags().BoolVar(&off, "off", false, "unpin the checkpoint")
	return c
}

func newCheckpointRmCommand(a *app, store *string) *cobra.Command {
	var number uint64
	var pinned, shared bool
	c := &cobra.Command{
		Use:   "rm JOB[:INDEX]",
		Short: "Delete the checkpoints of a job that has ended",
		Long: `Delete the checkpoints of a job that has ended, or of one of its tasks, or with --number
only one. Pinned checkpoints are kept unless --pinned is given, and those that another
job shows too, because a result was reused, unless --shared is. To free the disk
space, run volley checkpoint gc twice, more than a day apart.`,
		Example:           "  volley checkpoint rm 3\n  volley checkpoint rm 3:17 --number 4",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: completeTask(a, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return withCheckpoints(cmd.Context(), a, *store, args[0], func(s *session, l *checkpointSet) error {
				if err := checkMayChange(l.job); err != nil {
					return err
				}
				if !client.Terminal(l.job.GetState()) {
					return &client.Error{Kind: client.Refused, Msg: fmt.Sprintf("job %s has not ended: its tasks would start over; `volley cancel --terminate %s` ends it", l.job.GetId(), l.job.GetId())}
				}
				if l.folder != "" {
					return usagef("the ranks of job %s share their checkpoints: `volley checkpoint rm %s` deletes them for all ranks", l.job.GetId(), l.job.GetId())
				}
				if cmd.Flags().Changed("number") {
					if _, err := l.singleTask("rm --number " + strconv.FormatUint(number, 10)); err != nil {
						return err
					}
				}
				users, err := findResultUsers(cmd.Context(), s)
				if err != nil {
					return err
				}
				gone, stayed, ofOthers := 0, 0, 0
				for _, h := range l.histories {
					if !shared && users.isShown(h.storedTask, map[string]bool{l.job.GetId(): true}) {
						ofOthers++
						continue
					}
					n, left, err := l.repo.Remove(cmd.Context(), l.repo.historyName(h.storedTask), number, pinned)
					if err != nil {
						return l.notFoundError(err, number)
					}
					gone, stayed = gone+n, stayed+left
				}
				a.printf("%s deleted\n", render.Plural(gone, "checkpoint"))
				if stayed > 0 {
					a.printf("%s kept, because pinned: --pinned deletes them too\n", render.Plural(stayed, "checkpoint"))
				}
				if ofOthers > 0 {
					a.printf("those of %s kept, because other jobs show them too: --shared deletes them for all\n", render.Plural(ofOthers, "task"))
				}
				return nil
			})
		},
	}
	c.Flags().Uint64Var(&number, "number", 0, "delete only the checkpoint with this `number` (default: all)")
	c.Flags().BoolVar(&pinned, "pinned", false, "delete pinned checkpoints too")
	c.Flags().BoolVar(&shared, "shared", false, "delete checkpoints that other jobs show too")
	return c
}
