// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/worker"
	"github.com/volley-batch/volley/worker/executor"
)

// A node that stays disconnected for some seconds counts as lost, and its tasks start over. These bound the waits
// between two worker processes.
const (
	// tidyUpTimeout is for a detached agent. A call into a file system that hangs cannot be cancelled.
	tidyUpTimeout = time.Second
	// storeCheckAfterCrash is enough to find a mistake in flags that may have changed.
	storeCheckAfterCrash = 500 * time.Millisecond
)

// runUntilDetached is agent.Run, but leaves an agent behind that is slow to end after a reload. The next process then
// takes over as after a kill.
func runUntilDetached(ctx context.Context, agent *worker.Agent, log *slog.Logger) error {
	ended := make(chan error, 1)
	go func() { ended <- agent.Run(ctx) }()
	select {
	case err := <-ended:
		return err
	case <-agent.Detached():
	}
	select {
	case err := <-ended:
		return err
	case <-time.After(tidyUpTimeout):
		log.Warn("restarting without waiting for unfinished transfers; the next process repeats them")
		return nil
	}
}

// openStoreBeforeAdoption is openWorkerStore, but does not keep running tasks waiting for their worker. After a
// reload, no state of the store is an error.
func openStoreBeforeAdoption(ctx context.Context, a *app, o *workerOptions, reloaded bool) (objstore.Store, error) {
	where := o.store
	mayHaveTasks := reloaded || o.data != "" && executor.MayHaveTasks(o.data)
	if !mayHaveTasks || cmp.Or(where, a.getenv(storeVariable)) == "" || namesCoordinatorStore(a.getenv, where) {
		return openWorkerStore(ctx, a, where)
	}
	store := objstore.OpenLazily(func(ctx context.Context) (objstore.Store, error) { return openStore(ctx, a.getenv, where) })
	checked, log := make(chan error, 1), a.serverLogger()
	go func() {
		_, err := openWorkerStore(ctx, a, where)
		if err != nil {
			log.Error("the store for checkpoints and output cannot be used", "error", err)
		}
		checked <- err
	}()
	if reloaded {
		return store, nil
	}
	select {
	case err := <-checked:
		return store, err
	case <-time.After(storeCheckAfterCrash):
		return store, nil
	}
}
