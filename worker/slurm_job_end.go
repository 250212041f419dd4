// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"log/slog"
	"os"
	"os/exec"
	"time"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// askSlurmTimeout is half the time that Slurm usually leaves between SIGTERM and SIGKILL.
	askSlurmTimeout = 15 * time.Second
	// askSlurmTries allows for the SIGTERM that ends the job, which also hits scontrol.
	askSlurmTries = 3
)

// These match what `scontrol show job` says. While a job's processes end, its state is COMPLETING whatever the cause.
var (
	slurmRequeued = lazyregexp.New(`(?m)^\s*Requeue=\d Restarts=[1-9]`)
	slurmTimedOut = lazyregexp.New(`(?m)^\s*JobState=(TIMEOUT|\w+ Reason=TimeLimit)\b`)
	slurmStopped  = lazyregexp.New(`(?m)^\s*JobState=(COMPLETING|CANCELLED|PREEMPTED|DEADLINE)\b`)
)

// slurmJobEnd is what Slurm has done to the job in which a batch script runs.
type slurmJobEnd int

const (
	slurmJobRuns slurmJobEnd = iota
	slurmJobRequeued
	slurmJobTimedOut
	slurmJobCancelled
)

// endsWithAllocation reports whether the task of a launched worker is a batch script with a job of Slurm to itself. As
// under sbatch, it runs until Slurm ends that job, and shares the job's fate.
func endsWithAllocation(spec *volleyv1.JobSpec) bool {
	return spec.GetBatchScript() != nil && spec.GetSbatch().GetOwnAllocation() && spec.GetCheckpoint() == nil
}

// askSlurm blocks for up to askSlurmTimeout. Without an answer, the job counts as running.
func askSlurm(log *slog.Logger) slurmJobEnd {
	id := os.Getenv("SLURM_JOB_ID")
	if id == "" {
		return slurmJobRuns
	}
	ctx, cancel := context.WithTimeout(context.Background(), askSlurmTimeout)
	defer cancel()
	var out []byte
	var err error
	for range askSlurmTries {
		if out, err = exec.CommandContext(ctx, "scontrol", "show", "job", id).Output(); err == nil {
			return readSlurmJobEnd(out)
		}
	}
	log.Warn("cannot ask Slurm whether it has ended this job", "slurm_job", id, "error", err)
	return slurmJobRuns
}

func readSlurmJobEnd(shown []byte) slurmJobEnd {
	switch {
	case slurmRequeued.Match(shown):
		return slurmJobRequeued
	case slurmTimedOut.Match(shown):
		return slurmJobTimedOut
	case slurmStopped.Match(shown):
		return slurmJobCancelled
	}
	return slurmJobRuns
}

// applyTo replaces the outcome of a task, and reports whether it has. A script that exits with 0 on a signal has not
// done its work for all that.
func (e slurmJobEnd) applyTo(r *Result) bool {
	switch e {
	case slurmJobRequeued:
		r.Outcome = volleyv1.Outcome_OUTCOME_REQUEUED
		r.Reason = "its job of Slurm was requeued"
	case slurmJobTimedOut:
		r.Outcome = volleyv1.Outcome_OUTCOME_TIMED_OUT
		r.Reason = "its job of Slurm has reached its time limit"
	case slurmJobCancelled:
		r.Outcome = volleyv1.Outcome_OUTCOME_FAILED
		r.Reason = "its job of Slurm was cancelled or preempted"
	default:
		return false
	}
	r.Lost = false
	return true
}
