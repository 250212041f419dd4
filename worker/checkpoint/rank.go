// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/sys/clock"
	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

// ErrRanksOutOfStep means that the ranks of a multi-node job will not make this checkpoint, because not
// all of them have saved its step.
var ErrRanksOutOfStep = errors.New("no checkpoint: all ranks make one together, or none does")

// behindHint names the usual reason for a rank to be behind: it looked for the files of rank 0 in its own
// directory, and started over.
const behindHint = "if only rank 0 saves, all ranks must load from $VOLLEY_CHECKPOINT_RANKS/0"

// Rank is one rank's view of the history of a multi-node job. All ranks share that history: each
// checkpoint has a folder for each rank, named by its number.
type Rank struct {
	*History
	// OnAwait is called when Commit has stored the share and begins to wait for the other ranks. It may be nil.
	OnAwait func()

	rank, ranks uint32
	// step is the step being committed, added is when this rank began to upload its share, and shares are
	// those read so far, by rank.
	step   uint64
	added  time.Time
	shares map[uint32]*share
	// next is the rank whose share is read first: the last one found missing.
	next uint32
}

// FinalStep is the step of ranks that have ended. It comes after all others.
const FinalStep = math.MaxUint64

// RankFolder returns the folder of a rank in the checkpoints of its multi-node job.
func RankFolder(rank uint64) string { return strconv.FormatUint(rank, 10) }

func (r *Rank) folder() string { return RankFolder(uint64(r.rank)) }

// RestoreOwn is Restore for the files of this rank only.
func (r *Rank) RestoreOwn(ctx context.Context, tree string) (*checkpointv1.Commit, error) {
	dir := filepath.Join(tree, r.folder())
	c, err := r.History.restore(ctx, r.folder(), dir)
	if errors.Is(err, ErrNoCheckpoint) {
		err = nil // there were fewer ranks
	}
	if err == nil {
		err = os.MkdirAll(dir, 0o755)
	}
	return c, err
}

// Restore is History.Restore for the files of all ranks, since the attempt may have more or fewer
// ranks than the one before. It makes the folder of this rank if there is none.
func (r *Rank) Restore(ctx context.Context, tree string) (*checkpointv1.Commit, error) {
	c, err := r.History.Restore(ctx, tree)
	if err != nil {
		return nil, err
	}
	own := map[string]*file{}
	for path, f := range r.stored.byPath {
		if name, ok := strings.CutPrefix(path, r.folder()+"/"); ok {
			f.path, own[name] = name, f
		}
	}
	r.stored.byPath = own
	if err := os.Mkdir(filepath.Join(tree, r.folder()), 0o755); err != nil && !errors.Is(err, os.ErrExist) {
		return nil, err
	}
	return c, nil
}

// Commit blocks until all ranks have called it for the same step, and returns the same checkpoint to
// each, or ErrRanksOutOfStep. Steps must increase, and a rank has one try for each.
//
// Calls are matched by step, not counted as in collective operations: a call that is lost while a worker
// is replaced would leave that rank one behind, and all later checkpoints would mix two steps.
func (r *Rank) Commit(ctx context.Context, dir string, step uint64, note *checkpointv1.Note, timeout time.Duration) (*checkpointv1.Commit, error) {
	if err := r.AddShare(ctx, dir, step, note); err != nil {
		return nil, err
	}
	if r.OnAwait != nil {
		r.OnAwait()
	}
	c, err := r.awaitCommit(ctx, timeout)
	if err != nil {
		clear(r.stored.committedBlocks) // the head is unknown now
	}
	return c, err
}

// AddShare stores the directory of this rank as its share of a step. If that fails the other ranks are
// told, so that they need not wait.
func (r *Rank) AddShare(ctx context.Context, dir string, step uint64, note *checkpointv1.Note) error {
	r.step, r.added, r.shares, r.next = step, r.repo.now(), map[uint32]*share{}, (r.rank+1)%r.ranks
	files, outputs, sent, err := r.uploadShare(ctx, dir)
	if errors.Is(err, errHeadLost) {
		files, outputs, sent, err = r.uploadShare(ctx, dir)
	}
	if err != nil {
		if ctx.Err() == nil {
			r.writeFailedShare(ctx, err)
		}
		return err
	}
	m, c := manifestWithOutputs(files, outputs)
	c.TimeMs, c.Lease, c.Node, c.Note, c.Sent = r.repo.now().UnixMilli(), r.attempt.Lease, r.attempt.Node, note, min(sent, c.GetBytes())
	c.UntilMs = workUntilMs(files, note, r.added)
	m.Share = &checkpointv1.Share{Commit: c}
	if err := r.writeManifest(ctx, r.shareKey(step, r.rank), m); err != nil {
		if ctx.Err() == nil {
			r.writeFailedShare(ctx, err) // no effect if the share was stored after all
		}
		return err
	}
	r.stored.replace(files)
	if r.outputs != nil {
		r.outputs.setCommitted(outputs)
		clear(r.outputs.stored.committedBlocks) // the share may never become a checkpoint
	}
	return nil
}

// uploadShare ends with a look at the head, since the rank that writes the head cannot tell what this one relies on.
func (r *Rank) uploadShare(ctx context.Context, dir string) (files, outputs []*file, sent uint64, err error) {
	files, sent, err = r.upload(ctx, dir, nil)
	if err == nil {
		outputs, err = r.uploadOutputs(ctx, outputRule{})
	}
	if err == nil {
		err = r.checkForLoss(ctx)
	}
	return files, outputs, sent, err
}

// ownOutputs returns this rank's part of the outputs of a checkpoint. If there are fewer ranks than before, they divide
// the outputs of the others among them; of two with one path, that of the lower rank counts.
func (r *Rank) ownOutputs(all []*file) (own []*file) {
	taken := map[string]*file{".": {mode: fs.ModeDir}}
	for _, f := range all {
		folder, name, _ := strings.Cut(f.path, "/")
		rank, err := strconv.ParseUint(folder, 10, 32)
		parent := taken[filepath.Dir(name)]
		if err == nil && uint32(rank)%r.ranks == r.rank && name != "" && taken[name] == nil && parent != nil && parent.mode.IsDir() {
			f.path, taken[name], own = name, f, append(own, f)
		}
	}
	return own
}

// failedShareTimeout is how long a rank tries to tell the others that they need not wait.
const failedShareTimeout = 5 * time.Second

// writeFailedShare tells the other ranks that this one has no share for the step, unless it has
// written one. A rank that does not learn of it waits until its timeout.
func (r *Rank) writeFailedShare(ctx context.Context, why error) {
	ctx, cancel := context.WithTimeout(ctx, failedShareTimeout)
	defer cancel()
	m := &checkpointv1.Manifest{Version: manifestVersion, Share: &checkpointv1.Share{Failed: why.Error()}}
	_ = writeMessage(ctx, r.repo.store, r.shareKey(r.step, r.rank), m, objstore.Condition{Absent: true})
}

// Backoff of a waiting rank. It polls for the checkpoint, and less often for the other shares, because
// the last rank, which should merge them, may have died.
const (
	firstCommitPoll = 20 * time.Millisecond
	maxCommitPoll   = time.Second
	firstShareCheck = 2 * time.Second
	maxShareCheck   = 30 * time.Second
)

// awaitCommit waits for the checkpoint of the step.
func (r *Rank) awaitCommit(ctx context.Context, timeout time.Duration) (*checkpointv1.Commit, error) {
	inner, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	began := time.Now()
	nextShareCheck, every := began, clock.NewBackoff(firstShareCheck, maxShareCheck)
	var last error
	for backoff := clock.NewBackoff(firstCommitPoll, maxCommitPoll); ; {
		c, err := r.findCommit(inner)
		if now := time.Now(); c == nil && err == nil && !now.Before(nextShareCheck) {
			if c, err = r.MergeShares(inner); c == nil && err == nil && now.After(began.Add(firstShareCheck)) {
				c, err = r.checkStepSkipped(inner)
			}
			nextShareCheck = now.Add(every.Next())
		}
		if c != nil || errors.Is(err, ErrFenced) || errors.Is(err, ErrRanksOutOfStep) || errors.Is(err, ErrCorrupt) {
			return c, err
		}
		if inner.Err() == nil {
			last = err
		}
		if err := backoff.Sleep(inner); err == nil {
			continue
		}
		waited := time.Since(began).Round(time.Second)
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case last != nil:
			return nil, fmt.Errorf("the store has not answered within %s: %w", waited, last)
		default:
			return nil, fmt.Errorf("%w: rank %d has not come to step %d within %s", ErrRanksOutOfStep, r.next, r.step, waited)
		}
	}
}

// findCommit returns the checkpoint of the step, if it exists; ErrRanksOutOfStep: there will be none.
func (r *Rank) findCommit(ctx context.Context) (*checkpointv1.Commit, error) {
	head, _, err := r.repo.readHead(ctx, r.name)
	if err != nil {
		return nil, err
	}
	if head.GetLease() > r.attempt.Lease {
		return nil, fmt.Errorf("%w: lease %d, this is %d", ErrFenced, head.GetLease(), r.attempt.Lease)
	}
	c, over := findStep(head, r.attempt.Lease, r.step)
	if c == nil && over {
		return nil, r.errLate()
	}
	if c != nil {
		r.adoptHead(head)
	}
	return c, nil
}

func (r *Rank) errLate() error {
	return fmt.Errorf("%w: there is one of a later step than %d already; %s", ErrRanksOutOfStep, r.step, behindHint)
}

// findStep returns the checkpoint of a step. over reports that this step or a later one is committed. The
// newest checkpoint is always in the head, so a late rank always finds out.
func findStep(h *checkpointv1.Head, lease, step uint64) (c *checkpointv1.Commit, over bool) {
	for _, c := range h.GetCommits() {
		if c.GetLease() != lease || c.GetRanks() == 0 {
			continue
		}
		if c.GetOf() == step {
			return c, true
		}
		over = over || c.GetOf() > step
	}
	return nil, over
}

// adoptHead notes a head with the checkpoint that contains this rank's last share.
func (r *Rank) adoptHead(head *checkpointv1.Head) {
	r.head = head
	r.stored.markBlocksCommitted()
}

// share is what a rank has added for a step.
type share struct {
	*checkpointv1.Manifest
	at time.Time // by the clock of the store
}

func (r *Rank) shareKey(step uint64, rank uint32) string {
	return fmt.Sprintf("%s%d.%d", r.sharePrefix(), step, rank)
}

func (r *Rank) sharePrefix() string { return manifestKey(r.name, fmt.Sprintf("%d.", r.attempt.Lease)) }

// maxShareReads bounds how many shares are read at once.
const maxShareReads = 16

// readShares reads the shares of the other ranks, and reports whether all exist. It stops soon after the
// first missing one and starts there the next time: otherwise a thousand ranks that arrive one by one
// would read a million objects.
func (r *Rank) readShares(ctx context.Context) (bool, error) {
	for n := 1; ; n = min(2*n, maxShareReads) {
		var want []uint32
		for i := range r.ranks {
			rank := (r.next + i) % r.ranks
			if r.shares[rank] == nil {
				if want = append(want, rank); len(want) == n {
					break
				}
			}
		}
		if len(want) == 0 {
			return true, nil
		}
		found := make([]*share, len(want))
		g, gctx := errgroup.WithContext(ctx)
		for i, rank := range want {
			g.Go(func() (err error) {
				found[i], err = r.readShare(gctx, rank)
				return err
			})
		}
		if err := g.Wait(); err != nil {
			return false, err
		}
		missing := false
		for i, s := range found {
			if s != nil {
				r.shares[want[i]] = s
			} else if !missing {
				missing, r.next = true, want[i]
			}
		}
		if missing {
			return false, nil
		}
	}
}

// readShare returns nil if the rank has not added its share yet.
func (r *Rank) readShare(ctx context.Context, rank uint32) (*share, error) {
	m := &checkpointv1.Manifest{}
	o, err := readObject(ctx, r.repo.store, r.shareKey(r.step, rank), m)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, nil //nolint:nilnil // it is not there yet
	}
	if err == nil && (m.GetVersion() != manifestVersion || m.GetShare() == nil) {
		err = fmt.Errorf("%w: %s is not a rank's share of a checkpoint", ErrCorrupt, o.Key)
	}
	if err != nil {
		return nil, err
	}
	return &share{m, o.Changed}, nil
}

// MergeShares makes a checkpoint of the step to which this rank has last added its share; nil:
// some rank has not added its own, or nothing has changed since the last checkpoint. Several
// ranks may call it at once: one of them updates the head, and all find the same checkpoint in
// it.
func (r *Rank) MergeShares(ctx context.Context) (*checkpointv1.Commit, error) {
	if all, err := r.readShares(ctx); err != nil || !all {
		return nil, err
	}
	m, c, err := r.buildMergedManifest()
	if err != nil {
		return nil, err
	}
	if r.step == FinalStep {
		// An unchanged final state must not displace a checkpoint with a step and metrics.
		if same, err := r.sameAsLast(ctx, m); same || err != nil {
			return nil, err
		}
	}
	// A name that is unique to this rank and try, see History.commit.
	c.Manifest = fmt.Sprintf("%d-%d-%x", r.attempt.Lease, r.rank, r.repo.now().UnixNano())
	if err := r.writeManifest(ctx, manifestKey(r.name, c.GetManifest()), m); err != nil {
		return nil, err
	}
	var gone []string
	var done *checkpointv1.Commit
	late := false
	if err := r.updateHead(ctx, func(head *checkpointv1.Head) {
		gone = nil
		if done, late = findStep(head, r.attempt.Lease, r.step); late {
			return // another rank was first, or an answer was lost
		}
		gone = r.appendCommit(head, c)
		done = c
	}); errors.Is(err, errHeadLost) {
		return nil, fmt.Errorf("%w: %w", ErrRanksOutOfStep, err)
	} else if err != nil {
		return nil, err
	}
	if done == nil {
		return nil, r.errLate()
	}
	r.adoptHead(r.head)
	if done.GetManifest() != c.GetManifest() {
		gone = append(gone, c.GetManifest())
	}
	for i, name := range gone {
		gone[i] = manifestKey(r.name, name)
	}
	for rank := range r.ranks {
		gone = append(gone, r.shareKey(r.step, rank))
	}
	// What is left behind is harmless until Collect finds it.
	_ = r.repo.store.Delete(ctx, gone...)
	return done, nil
}

// checkStepSkipped returns ErrRanksOutOfStep if the rank that is waited for has passed this step, or has ended:
// it will not add a share any more.
func (r *Rank) checkStepSkipped(ctx context.Context) (*checkpointv1.Commit, error) {
	for o, err := range r.repo.store.List(ctx, r.sharePrefix()) {
		if err != nil {
			return nil, err
		}
		var step uint64
		var rank uint32
		if n, _ := fmt.Sscanf(strings.TrimPrefix(o.Key, r.sharePrefix()), "%d.%d", &step, &rank); n < 2 || rank != r.next || step <= r.step {
			continue
		}
		// The rank may have added its share just before it went on, and the checkpoint may be made.
		if s, err := r.readShare(ctx, rank); s != nil || err != nil {
			return nil, err
		}
		if c, err := r.findCommit(ctx); c != nil || err != nil {
			return c, err
		}
		if step == FinalStep {
			return nil, fmt.Errorf("%w: rank %d has ended without step %d", ErrRanksOutOfStep, rank, r.step)
		}
		return nil, fmt.Errorf("%w: rank %d is at step %d, and this one at %d; %s", ErrRanksOutOfStep, rank, step, r.step, behindHint)
	}
	return nil, nil //nolint:nilnil // it may still come
}

// buildMergedManifest makes one checkpoint of the shares of all ranks.
func (r *Rank) buildMergedManifest() (*checkpointv1.Manifest, *checkpointv1.Commit, error) {
	var files, outputs []*file
	sum := &checkpointv1.Commit{TimeMs: r.repo.now().UnixMilli(), Lease: r.attempt.Lease, Node: r.attempt.Node, Ranks: r.ranks, Of: r.step}
	first, last := r.shares[0].at, r.shares[0].at
	for rank := range r.ranks {
		s := r.shares[rank]
		if why := s.GetShare().GetFailed(); why != "" {
			return nil, nil, fmt.Errorf("%w: rank %d: %s", ErrRanksOutOfStep, rank, why)
		}
		if s.at.Before(first) {
			first = s.at
		}
		if s.at.After(last) {
			last = s.at
		}
		c := s.GetShare().GetCommit()
		sum.Sent += c.GetSent()
		if at := WorkUntil(c).UnixMilli(); rank == 0 || at < sum.GetUntilMs() {
			sum.UntilMs = at // the earliest, since all ranks resume together
		}
		mergeNote(sum, c.GetNote())
		own, err := filesOf(s.Manifest)
		ownOutputs, outputsErr := outputsOf(s.Manifest)
		if err := errors.Join(err, outputsErr); err != nil {
			return nil, nil, fmt.Errorf("rank %d: %w", rank, err)
		}
		folder := RankFolder(uint64(rank))
		files = append(files, &file{path: folder, mode: fs.ModeDir | 0o755, stamp: stamp{modified: c.GetTimeMs() * int64(time.Millisecond)}})
		for _, f := range slices.Concat(own, ownOutputs) {
			f.path = folder + "/" + f.path
		}
		files, outputs = append(files, own...), append(outputs, ownOutputs...)
	}
	if last.Sub(first)+r.repo.now().Sub(r.added) > lookupValidFor {
		return nil, nil, fmt.Errorf("%w: some ranks came %s later than others, and what those have sent may be gone", ErrRanksOutOfStep, last.Sub(first).Round(time.Second))
	}
	m, c := manifestWithOutputs(files, outputs)
	sum.Files, sum.Bytes = c.GetFiles()-uint64(r.ranks), c.GetBytes()
	return m, sum, nil
}

// mergeNote adds the note of a rank to the checkpoint. Of each metric, the value of the lowest rank
// counts.
func mergeNote(sum *checkpointv1.Commit, note *checkpointv1.Note) {
	if note == nil {
		return
	}
	if sum.GetNote() == nil {
		sum.Note = &checkpointv1.Note{Step: note.Step, Metrics: map[string]float64{}}
	}
	for name, v := range note.GetMetrics() {
		if _, ok := sum.GetNote().GetMetrics()[name]; !ok {
			sum.Note.Metrics[name] = v
		}
	}
}

// sameAsLast says whether the newest checkpoint has the same files.
func (r *Rank) sameAsLast(ctx context.Context, m *checkpointv1.Manifest) (bool, error) {
	commits, err := r.repo.Commits(ctx, r.name)
	if err != nil || len(commits) == 0 {
		return false, err
	}
	last := commits[len(commits)-1]
	if last.GetRanks() != r.ranks {
		return false, nil
	}
	was, err := r.repo.readManifest(ctx, r.name, last)
	if err != nil {
		return false, err
	}
	return slices.EqualFunc(was.GetBlocks(), m.GetBlocks(), func(a, b *checkpointv1.Block) bool { return proto.Equal(a, b) }) &&
		slices.EqualFunc(slices.Concat(was.GetFiles(), was.GetOutputs()), slices.Concat(m.GetFiles(), m.GetOutputs()), func(a, b *checkpointv1.File) bool {
			// The time of a rank's folder is when it was saved.
			return proto.Equal(a, b) || fs.FileMode(a.GetMode()).IsDir() && a.GetMode() == b.GetMode() && bytes.Equal(a.GetPath(), b.GetPath())
		}), nil
}
