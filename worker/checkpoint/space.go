// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/objstore"
	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// jobOfHistory returns the JOB of CLUSTER/JOB/INDEX.
func jobOfHistory(history string) string {
	_, rest, _ := strings.Cut(history, "/")
	job, _, _ := strings.Cut(rest, "/")
	return job
}

// newMarker returns a collector that is good only for markHistory.
func newMarker(r *Repo) *collector {
	return &collector{repo: r, live: map[block]bool{}, marked: map[string]bool{}}
}

// DropJob drops the histories of a deleted job, except those with a pinned checkpoint, and returns how many.
func DropJob(ctx context.Context, r *Repo, cluster string, job uint64) (dropped int, _ error) {
	for history, err := range r.Histories(ctx, fmt.Sprintf("%s/%d/", cluster, job)) {
		if err != nil {
			return dropped, err
		}
		commits, err := r.Commits(ctx, history)
		if err == nil && !slices.ContainsFunc(commits, (*checkpointv1.Commit).GetPinned) {
			dropped++
			_, err = r.Drop(ctx, history)
		}
		if err != nil {
			return dropped, err
		}
	}
	return dropped, nil
}

var errOtherCluster = errors.New("another cluster uses the store")

// DeleteUnusedBlocks is Repo.Collect without the wait, for a caller that knows all writers of a cluster. isNobodySaving
// reports that none of them has a history open, or has uploaded blocks that it may still commit. It is asked again after
// the blocks are condemned; whoever opens a history later avoids them.
//
// Nothing is deleted from a store that has histories of another cluster.
func DeleteUnusedBlocks(ctx context.Context, r *Repo, cluster string, isNobodySaving func() bool) (tryLater bool, err error) {
	defer func() {
		if errors.Is(err, errOtherCluster) {
			err = nil
		}
	}()
	if !isNobodySaving() {
		return true, nil
	}
	var unused []block
	for o, err := range r.store.List(ctx, "blocks/") {
		if err != nil {
			return false, err
		}
		if b, ok := parseBlock(o); ok {
			b.size = uint32(o.Size)
			unused = append(unused, b)
		}
	}
	if unused, err = dropLiveBlocks(ctx, r, cluster, unused); err != nil || len(unused) == 0 {
		return false, err
	}
	if err := condemnAsDeleted(ctx, r.store, unused); err != nil {
		return false, err
	}
	if !isNobodySaving() {
		return true, nil
	}
	if unused, err = dropLiveBlocks(ctx, r, cluster, unused); err != nil { // a task may have come and gone
		return false, err
	}
	keys := make([]string, len(unused))
	for i, b := range unused {
		keys[i] = b.key()
	}
	return false, r.store.Delete(ctx, keys...)
}

// dropLiveBlocks returns the blocks that no checkpoint uses, or errOtherCluster.
func dropLiveBlocks(ctx context.Context, r *Repo, cluster string, blocks []block) ([]block, error) {
	marker := newMarker(r)
	for history, err := range r.Histories(ctx, "") {
		if err != nil {
			return nil, err
		}
		if !strings.HasPrefix(history, cluster+"/") {
			return nil, errOtherCluster
		}
		if _, err := marker.markHistory(ctx, history); err != nil {
			return nil, err
		}
	}
	return slices.DeleteFunc(blocks, func(b block) bool { return marker.live[withoutSize(b)] }), nil
}

// condemnAsDeleted keeps new manifests from using the blocks for DeleteDelay. If they are not deleted after all, Collect
// then treats them like any other.
func condemnAsDeleted(ctx context.Context, store objstore.Store, blocks []block) error {
	now, err := storeTime(ctx, store)
	if err != nil {
		return err
	}
	condemned, tag, err := readCondemned(ctx, store)
	if err != nil {
		return err
	}
	fresh := &checkpointv1.Sentence{TimeMs: now.UnixMilli(), DeletedMs: now.UnixMilli()}
	for _, b := range blocks {
		fresh.Blocks = append(fresh.Blocks, b.toProto())
	}
	condemned.Sentences = append(slices.DeleteFunc(condemned.GetSentences(), func(s *checkpointv1.Sentence) bool {
		return s.GetDeletedMs() > 0 && s.GetDeletedMs() < now.Add(-DeleteDelay).UnixMilli()
	}), fresh)
	return writeMessage(ctx, store, condemnedKey, condemned, objstore.Condition{Absent: tag == "", Tag: tag})
}

// AddSpace adds the size of all blocks in the store, and of those that each job of a cluster uses. It reads all
// manifests of the cluster.
func AddSpace(ctx context.Context, r *Repo, cluster string, space *volleyv1.PlaceSpace) error {
	var job *volleyv1.JobSpace
	var marker *collector
	for history, err := range r.Histories(ctx, cluster+"/") {
		if err != nil {
			return err
		}
		if id := jobOfHistory(history); job == nil || id != job.GetJobId() {
			job, marker = &volleyv1.JobSpace{JobId: id}, newMarker(r)
			space.Jobs = append(space.Jobs, job)
		}
		if _, err := marker.markHistory(ctx, history); err != nil {
			return err
		}
		job.CheckpointBytes = marker.stats.Live.Bytes
	}
	total, err := objstore.SumBytes(ctx, r.store, "blocks/")
	space.Areas = append(space.Areas, &volleyv1.SpaceArea{Kind: "checkpoints", Bytes: total})
	return err
}
