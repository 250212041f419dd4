// SPDX-License-Identifier: Apache-2.0

package workerstore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/sys/clock"
	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
	"github.com/volley-batch/volley/worker/checkpoint"
	"github.com/volley-batch/volley/worker/output"
)

const collectEvery = time.Hour

// CollectLoop calls Collect when the coordinator first leads, and then every hour while it does, until ctx ends.
func CollectLoop(ctx context.Context, s *Store) {
	select {
	case <-s.cfg.Engine.Leads():
	case <-ctx.Done():
	}
	for ctx.Err() == nil {
		if err := Collect(ctx, s); err != nil && ctx.Err() == nil && s.cfg.Engine.Leading() {
			s.cfg.Log.Warn("could not remove logs and checkpoints of deleted jobs", "error", err)
		}
		_ = clock.Sleep(ctx, collectEvery) // the loop checks the context
	}
}

// Collect removes the logs and checkpoints that no job needs, and once a day unused blocks. Only the leader can.
func Collect(ctx context.Context, s *Store) error {
	if !s.wasUsed() {
		return nil
	}
	var c collector
	if err := s.cfg.Engine.View(ctx, func(st *state.State) { c = collector{st.ClusterID(), st.NeededJobs(), st.LastJob()} }); err != nil {
		return err
	}
	slices.Sort(c.needed)
	objects, err := s.OpenObjects(ctx)
	if err != nil {
		return err
	}
	repo := checkpoint.NewRepo(objects)
	return errors.Join(c.removeLogs(ctx, output.NewArchive(objects, c.cluster)), c.removeCheckpoints(ctx, repo), removeBlocksDaily(ctx, repo, s.cfg.Marker))
}

// collector knows the jobs of one moment. One that was not needed then never is again.
type collector struct {
	cluster string
	needed  []uint64 // sorted
	// Jobs after lastJob are new.
	lastJob uint64
}

func (c *collector) removeLogs(ctx context.Context, archive *output.Archive) error {
	packs, err := archive.Packs(ctx, "")
	if err != nil {
		return err
	}
	return archive.Delete(ctx, slices.DeleteFunc(packs, func(p output.Pack) bool { return p.Last > c.lastJob || p.MayContainAny(c.needed) }))
}

// removeCheckpoints spares the tasks that have a pinned one.
func (c *collector) removeCheckpoints(ctx context.Context, repo *checkpoint.Repo) error {
	for history, err := range repo.Histories(ctx, c.cluster+"/") {
		if err != nil {
			return err
		}
		var job uint64
		_, nameErr := fmt.Sscanf(history[len(c.cluster):], "/%d/", &job)
		if _, needed := slices.BinarySearch(c.needed, job); needed || job > c.lastJob || nameErr != nil {
			continue
		}
		commits, err := repo.Commits(ctx, history)
		if err == nil && !slices.ContainsFunc(commits, (*checkpointv1.Commit).GetPinned) {
			_, err = repo.Drop(ctx, history)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// removeBlocksDaily runs seldom because it reads every manifest.
func removeBlocksDaily(ctx context.Context, repo *checkpoint.Repo, marker string) error {
	if info, err := os.Stat(marker); err != nil || time.Since(info.ModTime()) < checkpoint.DeleteDelay {
		return err
	}
	if _, err := repo.Collect(ctx, false); err != nil {
		return err
	}
	return os.Chtimes(marker, time.Time{}, time.Now())
}
