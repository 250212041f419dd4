// SPDX-License-Identifier: Apache-2.0

package slurmface

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/internal/job/batchscript"
	"github.com/volley-batch/volley/internal/job/batchstep"
)

const scancelUsage = `Usage: scancel [OPTIONS...] [JOB | JOB_INDEX | JOB_[INDEXES]]...

This is Volley's scancel. It ends jobs, or sends them a signal.`

var scancelOptions = []option{
	{'A', "account", "NAME", "only jobs of this account"},
	{'b', "batch", "", "signal only the script, and not the ranks of its srun"},
	{'f', "full", "", "signal both the script and the ranks"},
	{0, "me", "", "only your jobs"},
	{'n', "name jobname", "NAME", "only jobs with this name"},
	{'w', "nodelist", "NODES", "only jobs on these nodes"},
	{'p', "partition", "NAME", "only jobs in this partition"},
	{'q', "qos", "NAME", "only jobs that have asked for this"},
	{'Q', "quiet", "", "say nothing of jobs that have ended"},
	{'s', "signal", "SIGNAL", "send this signal to the ranks, and let the job go on"},
	{'t', "states", "STATE", "only jobs that are PENDING, or RUNNING"},
	{'u', "user", "USER", "only jobs of this user"},
	{'v', "verbose", "", "name the jobs that have ended or are not known"},
}

const (
	cancelReason = "Cancelled by user"
	// concurrentCalls is how many tasks are cancelled at once, so that the coordinator journals them together.
	concurrentCalls = 64
)

func runScancel(ctx context.Context, f *Face, line *commandLine) error {
	ids := splitList(strings.Join(line.words, ","))
	hasCondition := slices.ContainsFunc([]string{"account", "me", "name", "nodelist", "partition", "qos", "states", "user"}, line.has)
	if len(ids) == 0 && !hasCondition {
		return errors.New("No job identification provided") //nolint:staticcheck // Slurm's words
	}
	wanted, err := newFilter(line, ids)
	if err != nil {
		return err
	}
	signal, err := parseSignalOptions(line)
	if err != nil {
		return failPlainly(f.Err, "Unknown job signal: %s", line.last("signal"))
	}
	if signal == nil {
		if at := slices.IndexFunc(wanted.ids, func(id jobID) bool { return id.step != "" && id.step != "batch" }); at >= 0 {
			return fmt.Errorf("%s: Volley cannot cancel one step: --signal=TERM reaches the ranks of all steps", ids[at])
		}
	} else if len(ids) == 1 && isOwnJob(wanted.ids[0]) { // its node may have no way to the coordinator
		return batchstep.SignalOwnJob(signal.number, signal.toScript, signal.toRanks)
	}
	var live []*job
	err = withQueue(ctx, f, func(s *folder.Session) (err error) {
		if live, err = wanted.findJobs(ctx, s); err != nil {
			return err
		}
		// A condition alone passes over the jobs that the user may not change.
		live = slices.DeleteFunc(live, func(j *job) bool { return j.hasEnded() || (j.GetReadOnly() && len(ids) == 0) })
		var errs []error
		for _, j := range slices.Backward(live) { // or each job that ends would make room for the next
			if signal == nil {
				errs = append(errs, cancelJob(ctx, s, wanted, j))
			} else {
				errs = append(errs, signalJob(ctx, f, s, wanted, j, signal))
			}
		}
		return errors.Join(errs...)
	})
	if err != nil || line.has("quiet") {
		return err
	}
	return reportMissingJobs(f, wanted.ids, live, signal != nil, line.has("verbose"))
}

// reportMissingJobs follows Slurm, for which it is no error to cancel a job that is gone.
func reportMissingJobs(f *Face, ids []jobID, live []*job, isError, isVerbose bool) (err error) {
	for _, id := range ids {
		if slices.ContainsFunc(live, func(j *job) bool { return j.GetId() == id.job }) {
			continue
		}
		if isError || isVerbose {
			f.printError("scancel", fmt.Errorf("Kill job error on job id %s: %w", id.text, errInvalidJobID)) //nolint:staticcheck // Slurm's words
		}
		if isError {
			err = &exitError{status: 1}
		}
	}
	return err
}

// cancelJob ends what the filter lets pass of a job.
func cancelJob(ctx context.Context, s *folder.Session, wanted *filter, j *job) error {
	isWhole := wanted.findIndexes(j) == nil
	if !wanted.passesJob(j) {
		return nil
	}
	if isWhole && len(wanted.states)+len(wanted.nodes) == 0 {
		return s.Terminate(ctx, j.GetId(), cancelReason)
	}
	records, err := wanted.readRecords(ctx, s, j)
	if err != nil {
		return err
	}
	if !j.GetArray() && len(records) > 0 {
		return s.Terminate(ctx, j.GetId(), cancelReason)
	}
	if slices.ContainsFunc(records, func(r *record) bool { return r.folded != nil }) {
		if err := s.Cancel(ctx, j.GetId(), cancelReason); err != nil {
			return err
		}
	}
	var calls errgroup.Group
	calls.SetLimit(concurrentCalls)
	for _, r := range slices.Backward(records) {
		if r.folded == nil {
			calls.Go(func() error { return s.Terminate(ctx, j.refer(r.index).String(), cancelReason) })
		}
	}
	return calls.Wait()
}

// signalOrder is a signal and who gets it.
type signalOrder struct {
	number            syscall.Signal
	toScript, toRanks bool
}

// parseSignalOptions returns nil if jobs are to be cancelled, which is also what KILL means to Slurm.
func parseSignalOptions(line *commandLine) (order *signalOrder, err error) {
	if !line.has("signal") {
		return nil, nil //nolint:nilnil // see above
	}
	number, err := batchscript.ParseSignal(line.last("signal"))
	if err != nil || number == syscall.SIGKILL {
		return nil, err
	}
	namesScript := line.has("batch") || slices.ContainsFunc(line.words, func(id string) bool { return strings.HasSuffix(id, ".batch") })
	return &signalOrder{number: number, toScript: namesScript || line.has("full"), toRanks: !namesScript || line.has("full")}, nil
}

func (o *signalOrder) formatArgs() []string {
	target := "ranks"
	if o.toScript && o.toRanks {
		target = "all"
	} else if o.toScript {
		target = "script"
	}
	return []string{"signal", strconv.Itoa(int(o.number)), target}
}

func signalJob(ctx context.Context, f *Face, s *folder.Session, wanted *filter, j *job, order *signalOrder) error {
	records, err := wanted.readRecords(ctx, s, j)
	if err != nil {
		return err
	}
	var errs []error
	for _, r := range moveOwnToEnd(records) {
		var err error
		if r.state == running {
			err = tellBatchStep(ctx, f, r, order.formatArgs()...)
		} else if len(records) == 1 && len(wanted.ids) > 0 && r.state == pending {
			err = errJobPending
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("Kill job error on job id %s: %w", r.id(), err)) //nolint:staticcheck // Slurm's words
		}
	}
	return errors.Join(errs...)
}

// isOwnJob reports whether an id names the task in which this command runs, and no other.
func isOwnJob(id jobID) bool {
	text, _, _ := strings.Cut(id.text, ".")
	return batchstep.IsOwnJob(text) && text != os.Getenv("SLURM_ARRAY_JOB_ID")
}

// moveOwnToEnd lets a command reach the other tasks of its array before it stops its own.
func moveOwnToEnd(records []*record) []*record {
	at := slices.IndexFunc(records, func(r *record) bool { return batchstep.IsOwnJob(r.id()) })
	if at < 0 {
		return records
	}
	return slices.Concat(records[:at], records[at+1:], records[at:at+1])
}

// tellBatchStep runs `volley batch-step ARGS` in the task of a running record.
func tellBatchStep(ctx context.Context, f *Face, r *record, args ...string) error {
	if !r.job.isScript() {
		return errors.New("only a batch script can be signalled or requeued while it runs")
	}
	task := r.job.refer(r.index)
	if task.Rank {
		task.Index = 0
	}
	status, err := f.RunInTask(ctx, task.String(), append([]string{"volley", "batch-step"}, args...), false)
	if err == nil && status != 0 {
		err = fmt.Errorf("its task has answered with status %d", status)
	}
	return err
}
