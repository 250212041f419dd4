// SPDX-License-Identifier: Apache-2.0

package worker

// This file has the names of the first release that Volley itself no longer uses.

import (
	"context"

	"github.com/volley-batch/volley/worker/executor"
	"github.com/volley-batch/volley/worker/saver"
)

const (
	// CheckpointDir is the directory that is saved if a job names none.
	//
	// Deprecated: Use [saver.DefaultDir].
	CheckpointDir = saver.DefaultDir

	// CheckpointEvery is the time between checkpoints if a job names none.
	//
	// Deprecated: Use [saver.DefaultEvery].
	CheckpointEvery = saver.DefaultEvery

	// StoreDir is the store of a worker without Config.Store, below its data directory.
	//
	// Deprecated: Use [saver.StoreDir].
	StoreDir = saver.StoreDir
)

// LineOf returns the name that the checkpoints of a task have in the store.
//
// Deprecated: Use [saver.HistoryName].
func LineOf(cluster, job string, index uint64) string { return saver.HistoryName(cluster, job, index) }

// Supervise is the main function of the process that Config.Supervisor starts.
//
// Deprecated: Use [executor.Supervise].
func Supervise(args []string, program string) error { return executor.Supervise(args, program) }

// Rest blocks until no task runs and none is granted, and from then on nothing starts.
//
// Deprecated: Use [Agent.Leave] with all set.
func (a *Agent) Rest(ctx context.Context, wait func()) error {
	_, err := a.Leave(ctx, true, wait)
	return err
}
