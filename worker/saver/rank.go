// SPDX-License-Identifier: Apache-2.0

package saver

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
	"github.com/volley-batch/volley/worker/checkpoint"
)

// rankTimeout is how long a rank waits for the others to reach its step: the default timeout of
// torch.distributed.
const rankTimeout = 30 * time.Minute

// ErrNoSharedStore refuses a multi-node job whose ranks could not find each other's files. Another
// attempt would fail in the same way.
var ErrNoSharedStore = errors.New("the ranks of a multi-node job save together, in a store that all workers have: start them with --store")

// rankSaver is the part of a Saver that only ranks of multi-node jobs have.
type rankSaver struct {
	// ranksDir has one directory for each rank. A restore brings all of them, since the next attempt
	// may have another number of ranks; with ownOnly, only that of this rank.
	ranksDir string
	ownOnly  bool
	history  *checkpoint.Rank // nil until the history is open

	awaitsOthers atomic.Bool // see Saver.AwaitsOtherRanks

	mu         sync.Mutex
	hasAsked   bool               // the task has asked for a commit
	newestStep uint64             // the largest step that the task has asked to commit
	cancelWait context.CancelFunc // ends the commit that waits for other ranks
}

// beginStep records the step that the rank asks to commit. It cancels a commit that still waits for the
// other ranks at an earlier step, since this rank has moved on: it got a signal, or the process that
// asked was killed.
func (r *rankSaver) beginStep(note *checkpointv1.Note) error {
	if note.Step == nil || note.GetStep() == checkpoint.FinalStep {
		return errors.New(`a rank must give its step, as in "volley checkpoint commit --step 1200": what all ranks have saved for one step becomes a checkpoint`)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hasAsked = true
	if note.GetStep() > r.newestStep {
		r.newestStep = note.GetStep()
		if r.cancelWait != nil {
			r.cancelWait()
		}
	}
	return nil
}

// hasNeverCommitted reports whether the job has no checkpoint and this rank has not asked for one. A
// rank that asked in vain has got an error that says why.
func (r *rankSaver) hasNeverCommitted() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.hasAsked && r.history != nil && r.history.Last() == nil
}

func (r *rankSaver) restore(ctx context.Context) (*checkpointv1.Commit, error) {
	if r.ownOnly {
		return r.history.RestoreOwn(ctx, r.ranksDir)
	}
	return r.history.Restore(ctx, r.ranksDir)
}

// commit stores the share of this rank and waits for those of the others.
func (r *rankSaver) commit(ctx context.Context, dir string, note *checkpointv1.Note) (*checkpointv1.Commit, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r.mu.Lock()
	if r.cancelWait = cancel; r.newestStep > note.GetStep() {
		cancel()
	}
	r.mu.Unlock()
	r.history.OnAwait = func() { r.awaitsOthers.Store(true) }
	defer r.awaitsOthers.Store(false)
	c, err := r.history.Commit(ctx, dir, note.GetStep(), note, rankTimeout)
	if errors.Is(err, context.Canceled) {
		err = fmt.Errorf("the rank did not wait for the others at step %d: it has ended, or asked for a later one", note.GetStep())
	}
	return c, err
}

// commitAtEnd stores the share of a rank that has ended. It does not wait for the others: the last
// of them makes the checkpoint.
func (r *rankSaver) commitAtEnd(ctx context.Context, dir string) (*checkpointv1.Commit, error) {
	if err := r.history.AddShare(ctx, dir, checkpoint.FinalStep, nil); err != nil {
		return nil, err
	}
	return r.history.MergeShares(ctx)
}
