// SPDX-License-Identifier: Apache-2.0

package saver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/job/resumeargs"
	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/text/finding"
	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/checkpoint"
)

const (
	// A node looks for a round every busyPoll until busyFor after a change of its files, and else every idlePoll.
	// So it cannot make a save and come to rest between the request and its answer.
	busyPoll = 100 * time.Millisecond
	busyFor  = 3 * time.Second
	idlePoll = time.Second
	// Without checkpoint.every, a young attempt risks this fraction of its time. Nothing else keeps the save before one
	// that is cut short.
	riskedFraction = 20
	// warnAfter is how long rounds may fail before users are told.
	warnAfter = 5 * time.Minute
)

var errOnlyRank0Commits = errors.New("with multiNode.shareFiles the first rank of the main node commits for all, after a barrier")

// nodeSaver is the part of a Saver that the first rank of each node has in a job with MultiNode.share_files.
type nodeSaver struct {
	saver   *Saver
	place   checkpoint.NodePlace
	counter *checkpoint.WriteCounter
	// warning says why there is no new checkpoint, and lack is checkpoint.Node.Warning.
	warning, lack atomic.Pointer[volleyv1.Finding]

	// These belong to whoever has Saver.history.
	node    *checkpoint.Node
	roundAt time.Time // when this node last started or looked for a round
	// flaw is why the last round has made no checkpoint, and flawedSince when the first in that row has not.
	flaw        error
	flawedSince time.Time
}

func newNodeSaver(s *Saver) *nodeSaver {
	spec := s.task.Spec.GetMultiNode()
	perNode := max(spec.GetRanksPerNode(), 1)
	ranks := s.task.MultiNode.Ranks
	return &nodeSaver{saver: s, place: checkpoint.NodePlace{Number: uint32(s.task.Index) / perNode, Main: spec.GetMainNode(), Nodes: ranks / perNode, Ranks: ranks}}
}

// OfOtherRank returns a Saver that only refuses RequestCommit, for a rank whose directory another one saves.
func OfOtherRank() *Saver { return &Saver{node: &nodeSaver{}} }

func (n *nodeSaver) isMain() bool { return n.saver != nil && n.place.Number == n.place.Main }

// prepareCounter is called when the saver knows its exclusions and outputs.
func (n *nodeSaver) prepareCounter() *checkpoint.WriteCounter {
	s := n.saver
	n.counter = checkpoint.NewWriteCounter(s.dir, checkpoint.Attempt{
		WorkDir: s.task.WorkDir, Excluded: s.excluded, Outputs: s.task.Outputs.forHistory(s.task.WorkDir, s.dir),
		LastQuietFile: s.manager.taskPath(lastQuietDir, s.task.Lease, s.task.Index),
	}, resumeargs.CheckEnd)
	return n.counter
}

func (n *nodeSaver) openNode(ctx context.Context) error {
	err := n.saver.openHistory(ctx)
	if err == nil && n.node == nil {
		n.node = checkpoint.NewNode(n.saver.history, n.place, n.counter)
		n.lack.Store(n.node.Warning())
	}
	return err
}

// runRounds takes the place of Saver.run.
func (n *nodeSaver) runRounds(ctx context.Context) {
	var counting sync.WaitGroup
	counting.Go(func() { n.counter.Run(ctx) })
	defer counting.Wait()
	tick := time.NewTicker(busyPoll)
	defer tick.Stop()
	for {
		n.saver.updateStatus()
		select {
		case <-ctx.Done():
			return
		case req := <-n.saver.commitRequests:
			c, err := n.takePartInRound(ctx, cmp.Or(req.note, &checkpointv1.Note{}))
			req.answer <- commitAnswer{c, err}
		case <-tick.C:
			if n.isRoundDue() {
				_, _ = n.takePartInRound(ctx, nil) // the status and the warning have its error
			}
		}
	}
}

func (n *nodeSaver) isRoundDue() bool {
	s := n.saver
	changedAt := n.counter.ChangedAt()
	interval := s.every
	if s.task.Spec.GetCheckpoint().GetEveryMs() == 0 {
		interval = min(interval, time.Since(s.startedAt)/riskedFraction)
	}
	switch sinceRound := time.Since(n.roundAt); {
	case time.Since(s.storeFailedAt) < retryInterval:
		return false
	case !n.isMain():
		return time.Since(changedAt) < busyFor || sinceRound >= idlePoll
	case s.history == nil, s.storeError.Load() != nil:
		return true
	case s.history.HasExplicitCommit(), time.Since(s.committedAt) < interval:
		return false
	case n.flaw != nil:
		return sinceRound >= min(time.Since(n.flawedSince)/riskedFraction, retryInterval)
	default:
		return changedAt.After(n.roundAt) || sinceRound >= max(interval, busyFor) // other nodes may have saved alone
	}
}

// takePartInRound runs a round on the main node, and answers one on the others.
func (n *nodeSaver) takePartInRound(ctx context.Context, note *checkpointv1.Note) (c *checkpointv1.Commit, err error) {
	s := n.saver
	n.roundAt = time.Now()
	roundCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	if note == nil {
		s.syncCancel.Store(&cancel)
	}
	err = n.openNode(roundCtx)
	switch {
	case err != nil:
	case n.isMain():
		c, err = n.node.RunRound(roundCtx, note)
	default:
		err = n.node.AnswerRound(roundCtx)
	}
	if roundCtx.Err() == nil || err == nil {
		n.noteRound(c, err)
	}
	return c, err
}

func (n *nodeSaver) noteRound(c *checkpointv1.Commit, err error) {
	s := n.saver
	if errors.Is(err, checkpoint.ErrNoWholeSave) {
		if n.flaw == nil {
			n.flawedSince = time.Now()
		}
		n.flaw = err
		s.noteStoreResult(nil)
		if time.Since(n.flawedSince) >= warnAfter {
			n.warning.CompareAndSwap(nil, finding.CheckpointNotStored.New("", fmt.Sprintf("no new checkpoint, since %v", err)))
		}
		return
	}
	s.noteStoreResult(err)
	if err != nil {
		return
	}
	n.flaw = nil
	n.warning.Store(nil)
	n.lack.Store(n.node.Warning())
	if s.isOwn(c) && c.GetNumber() > s.reportedNumber {
		s.committedAt = time.Now()
		s.failureLogged = false
		s.reportCheckpoint(c)
	}
}

// awaitEndOfSave blocks while the ranks of the node are saving, at most for limit.
func (n *nodeSaver) awaitEndOfSave(limit time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	for ctx.Err() == nil && n.counter.IsSaving() {
		_ = clock.Sleep(ctx, busyPoll/4)
	}
}

// saveLast is Saver.saveLast when all ranks of the node have ended.
func (n *nodeSaver) saveLast(end End) []*volleyv1.Finding {
	s := n.saver
	warning := n.warning.Load()
	ctx, cancel := context.WithTimeout(s.manager.finishCtx, FinalCommitTimeout)
	defer cancel()
	for {
		err := n.commitAtEnd(ctx, end)
		if errors.Is(err, checkpoint.ErrNoWholeSave) {
			warning = cmp.Or(warning, warnOfUnstored("no last checkpoint, since %v", err))
			break
		}
		if err == nil || errors.Is(err, checkpoint.ErrFenced) {
			break
		}
		again := s.awaitRetry(ctx, err)
		if !again {
			return finding.Append(nil, s.warnOfLeftDir(err))
		}
	}
	s.removeRecord()
	if !s.isWholeDir() || !end.Completed { // else the files are what the task leaves
		s.removeDir()
	}
	if n.node == nil || warning != nil {
		return finding.Append(nil, warning)
	}
	return n.node.Findings()
}

func (n *nodeSaver) commitAtEnd(ctx context.Context, end End) error {
	if err := n.openNode(ctx); err != nil {
		return err
	}
	if !end.Completed {
		n.saver.history.NoteInterrupted(n.saver.stoppedAt)
	}
	if end.WorstRank != RankKilled {
		n.counter.TrustSaveAtStop()
	}
	var c *checkpointv1.Commit
	var err error
	if end.WorstRank == RankExitedWith0 && !end.Completed {
		c, err = n.node.CommitAfterStop(ctx)
	} else {
		c, err = n.node.CommitAtEnd(ctx, end.Completed && !end.Lost)
	}
	n.noteRound(c, err)
	return err
}
