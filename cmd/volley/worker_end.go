// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"time"
)

const (
	// slurmEnd is the variable with the end time of a Slurm job. Slurm sets it from 23.02 on (SchedMD/slurm
	// commit de319a08ea); Ubuntu 22.04 and Debian 12 have older versions.
	slurmEnd = "SLURM_JOB_END_TIME"
	slurmJob = "SLURM_JOB_ID"
	// endEnv carries the deadline of --max-runtime across a restart at SIGHUP. It includes the
	// process id, so that other workers that inherit it ignore it.
	endEnv = "VOLLEY_WORKER_END"
	// minRuntime is the least time in which a worker can start a task and hand it over.
	minRuntime = time.Minute
	// maxGCPNotice is the longest preemption notice that Google Cloud offers ("Spot VMs", October 2026). With
	// a longer one by mistake, the machine would be gone before its tasks are saved.
	maxGCPNotice = 120 * time.Second
)

// workerEnd returns the worker's deadline, or zero if it has none.
func workerEnd(getenv func(string) string, limit time.Duration, now time.Time, log *slog.Logger) (time.Time, error) {
	if limit == 0 {
		text := getenv(slurmEnd)
		if text == "" {
			if job := getenv(slurmJob); job != "" {
				log.Warn("the end of this Slurm job is not known, so tasks may not be saved in time: give its time limit as --max-runtime",
					"slurm_job", job, "reason", "Slurm sets "+slurmEnd+" only from version 23.02 on")
			}
			return time.Time{}, nil
		}
		at, err := strconv.ParseInt(text, 10, 64)
		if end := time.Unix(at, 0); err == nil && end.After(now) {
			return end, nil
		}
		return time.Time{}, usagef("%s=%s is not a future time in seconds since 1970: unset it, or give --max-runtime", slurmEnd, text)
	}
	if limit < minRuntime {
		return time.Time{}, usagef("--max-runtime %s: want at least 1m", limit)
	}
	var pid int
	var at int64
	if n, err := fmt.Sscan(getenv(endEnv), &pid, &at); err == nil && n == 2 && pid == os.Getpid() {
		return time.Unix(at, 0), nil
	}
	end := now.Add(limit)
	return end, os.Setenv(endEnv, fmt.Sprint(os.Getpid(), end.Unix()))
}

// allocationEnd moves the deadline of a launched worker forward by the time that its allocation has run without it.
func allocationEnd(getenv func(string) string, end time.Time, limit time.Duration) time.Time {
	// The script of a pool sets VOLLEY_STARTED_AT before the setup.
	for name, left := range map[string]time.Duration{"VOLLEY_STARTED_AT": limit, slurmEnd: 0} {
		seconds, err := strconv.ParseInt(getenv(name), 10, 64)
		if at := time.Unix(seconds, 0).Add(left); err == nil && at.Before(end) {
			end = at
		}
	}
	return end
}
