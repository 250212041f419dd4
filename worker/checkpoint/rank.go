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

	"github.com/volley-batch/volley/internal/clock"
	"github.com/volley-batch/volley/internal/objstore"
	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

// ErrRanksOutOfStep: the ranks of a multi-node job have not made a checkpoint together, and will not make this
// one.
var ErrRanksOutOfStep = errors.New("no checkpoint: all ranks make one together, or none does")

// Rank is the checkpoints of a multi-node job as one of its ranks uses them. All ranks share one
// history: each checkpoint has a folder for each rank, named by its number.
type Rank struct {
	*History
	rank, ranks uint32
	// step is the one that shares are of, by rank, and added is when this rank began its own.
	step   uint64
	added  time.Time
	shares map[uint32]*share
	// next is the rank that is looked for first.
	next uint32
}

// FinalStep is the step of ranks that have ended. It comes after all others.
const FinalStep = math.MaxUint64

// Rank returns the history for one of so many ranks. All of them have opened it for the same
// lease.
func (l *History) Rank(rank, ranks uint32) *Rank { return &Rank{History: l, rank: rank, ranks: ranks} }

// RankFolder is where a rank has its files in the checkpoints of its multi-node job.
func RankFolder(rank uint64) string { return strconv.FormatUint(rank, 10) }

func (k *Rank) folder() string { return RankFolder(uint64(k.rank)) }

// RestoreOwn is Restore for the files of this rank only.
func (k *Rank) RestoreOwn(ctx context.Context, tree string) (*checkpointv1.Commit, error) {
	dir := filepath.Join(tree, k.folder())
	c, err := k.History.restore(ctx, k.folder(), dir)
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
func (k *Rank) Restore(ctx context.Context, tree string) (*checkpointv1.Commit, error) {
	c, err := k.History.Restore(ctx, tree)
	if err != nil {
		return nil, err
	}
	own := map[string]*file{}
	for path, f := range k.files {
		if name, ok := strings.CutPrefix(path, k.folder()+"/"); ok {
			f.path, own[name] = name, f
		}
	}
	k.files = own
	if err := os.Mkdir(filepath.Join(tree, k.folder()), 0o755); err != nil && !errors.Is(err, os.ErrExist) {
		return nil, err
	}
	return c, nil
}

// Commit does not return before all ranks have called it for the same step, and answers all
// of them with the same checkpoint; ErrRanksOutOfStep: there is none. Steps grow, and a rank has one
// try for each.
//
// Ranks could be matched by counting their calls as well, as collectives are. But a call that
// does not come through, since a worker is just replaced, would leave that rank one behind,
// and all later checkpoints would be of two moments.
func (k *Rank) Commit(ctx context.Context, dir string, step uint64, note *checkpointv1.Note, patience time.Duration) (*checkpointv1.Commit, error) {
	if err := k.AddShare(ctx, dir, step, note); err != nil {
		return nil, err
	}
	c, err := k.awaitCommit(ctx, patience)
	if err != nil {
		clear(k.committedBlocks) // whatever the head has now
	}
	return c, err
}

// AddShare stores the directory of this rank as its share of a step. If that fails the other ranks are
// told, so that they need not wait.
func (k *Rank) AddShare(ctx context.Context, dir string, step uint64, note *checkpointv1.Note) error {
	k.step, k.added, k.shares, k.next = step, k.repo.now(), map[uint32]*share{}, (k.rank+1)%k.ranks
	files, sent, err := k.upload(ctx, dir, nil)
	if err != nil {
		if ctx.Err() == nil {
			k.writeFailedShare(ctx, err)
		}
		return err
	}
	m, c := manifestOf(files)
	c.TimeMs, c.Lease, c.Node, c.Note, c.Sent = k.repo.now().UnixMilli(), k.attempt.Lease, k.attempt.Node, note, min(sent, c.GetBytes())
	c.UntilMs = workUntilMs(files, note, k.added)
	m.Share = &checkpointv1.Share{Commit: c}
	if err := writeMessage(ctx, k.repo.store, k.shareKey(step, k.rank), m, objstore.Condition{Absent: true}); err != nil && !errors.Is(err, objstore.ErrCondition) {
		if ctx.Err() == nil {
			k.writeFailedShare(ctx, err) // if it is there all the same, that counts
		}
		return err
	}
	k.noteCounted(files)
	clear(k.files)
	for _, f := range files {
		k.files[f.path] = f
	}
	return nil
}

// failedShareTimeout is how long a rank tries to tell the others that they need not wait.
const failedShareTimeout = 5 * time.Second

// writeFailedShare tells the other ranks that this one has no share for the step, unless it has
// written one. A rank that does not learn of it waits until its timeout.
func (k *Rank) writeFailedShare(ctx context.Context, why error) {
	ctx, cancel := context.WithTimeout(ctx, failedShareTimeout)
	defer cancel()
	m := &checkpointv1.Manifest{Version: manifestVersion, Share: &checkpointv1.Share{Failed: why.Error()}}
	_ = writeMessage(ctx, k.repo.store, k.shareKey(k.step, k.rank), m, objstore.Condition{Absent: true})
}

// How often ranks that wait look: for the checkpoint, from the first pause to the last; and
// for the shares of others, because the rank that came last, which makes the checkpoint of
// them, may have died.
const (
	firstCommitPoll = 20 * time.Millisecond
	maxCommitPoll   = time.Second
	firstShareCheck = 2 * time.Second
	maxShareCheck   = 30 * time.Second
)

// awaitCommit waits for the checkpoint of the step.
func (k *Rank) awaitCommit(ctx context.Context, patience time.Duration) (*checkpointv1.Commit, error) {
	inner, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	began := time.Now()
	look, every := began, firstShareCheck
	var last error
	for pause := firstCommitPoll; ; pause = min(2*pause, maxCommitPoll) {
		c, err := k.findCommit(inner)
		if now := time.Now(); c == nil && err == nil && !now.Before(look) {
			if c, err = k.MergeShares(inner); c == nil && err == nil && now.After(began.Add(firstShareCheck)) {
				c, err = k.checkPassed(inner)
			}
			look, every = now.Add(every), min(2*every, maxShareCheck)
		}
		if c != nil || errors.Is(err, ErrFenced) || errors.Is(err, ErrRanksOutOfStep) || errors.Is(err, ErrCorrupt) {
			return c, err
		}
		if inner.Err() == nil {
			last = err
		}
		if clock.Sleep(inner, pause) == nil {
			continue
		}
		waited := time.Since(began).Round(time.Second)
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case last != nil:
			return nil, fmt.Errorf("the store has not answered within %s: %w", waited, last)
		default:
			return nil, fmt.Errorf("%w: rank %d has not come to step %d within %s", ErrRanksOutOfStep, k.next, k.step, waited)
		}
	}
}

// findCommit returns the checkpoint of the step, if it exists; ErrRanksOutOfStep: there will be none.
func (k *Rank) findCommit(ctx context.Context) (*checkpointv1.Commit, error) {
	h, _, err := k.repo.readHead(ctx, k.name)
	if err != nil {
		return nil, err
	}
	if h.GetLease() > k.attempt.Lease {
		return nil, fmt.Errorf("%w: lease %d, this is %d", ErrFenced, h.GetLease(), k.attempt.Lease)
	}
	c, over := stepOf(h, k.attempt.Lease, k.step)
	if c == nil && over {
		return nil, k.errLate()
	}
	if c != nil {
		k.adoptHead(h)
	}
	return c, nil
}

func (k *Rank) errLate() error {
	return fmt.Errorf("%w: there is one of a later step than %d already", ErrRanksOutOfStep, k.step)
}

// stepOf finds the checkpoint of a step. over: it is there, or one of a later step is. The
// newest is always in the head, so one that comes too late finds out.
func stepOf(h *checkpointv1.Head, lease, step uint64) (c *checkpointv1.Commit, over bool) {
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
func (k *Rank) adoptHead(h *checkpointv1.Head) {
	k.head = h
	clear(k.committedBlocks)
	for _, f := range k.files {
		for _, b := range f.blocks {
			k.committedBlocks[b] = true
		}
	}
}

// share is what a rank has added for a step.
type share struct {
	*checkpointv1.Manifest
	at time.Time // by the clock of the store
}

func (k *Rank) shareKey(step uint64, rank uint32) string {
	return fmt.Sprintf("%s%d.%d", k.sharePrefix(), step, rank)
}

func (k *Rank) sharePrefix() string { return manifestKey(k.name, fmt.Sprintf("%d.", k.attempt.Lease)) }

// maxShareReads bounds how many shares are read at once.
const maxShareReads = 16

// readShares reads the shares of the other ranks, and says whether all exist. It stops soon after
// the first that does not, and begins with that the next time: a thousand ranks that come one
// after the other would read a million objects.
func (k *Rank) readShares(ctx context.Context) (bool, error) {
	for n := 1; ; n = min(2*n, maxShareReads) {
		var want []uint32
		for i := range k.ranks {
			rank := (k.next + i) % k.ranks
			if k.shares[rank] == nil {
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
				found[i], err = k.readShare(gctx, rank)
				return err
			})
		}
		if err := g.Wait(); err != nil {
			return false, err
		}
		missing := false
		for i, s := range found {
			if s != nil {
				k.shares[want[i]] = s
			} else if !missing {
				missing, k.next = true, want[i]
			}
		}
		if missing {
			return false, nil
		}
	}
}

// readShare returns nil if the rank has not added its share yet.
func (k *Rank) readShare(ctx context.Context, rank uint32) (*share, error) {
	m := &checkpointv1.Manifest{}
	o, err := readObject(ctx, k.repo.store, k.shareKey(k.step, rank), m)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, nil //nolint:nilnil // it is not there yet
	}
	if err == nil && (m.GetVersion() != manifestVersion || m.GetShare() == nil) {
		err = fmt.Errorf("%w: %s is no share of a checkpoint", ErrCorrupt, o.Key)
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
func (k *Rank) MergeShares(ctx context.Context) (*checkpointv1.Commit, error) {
	if all, err := k.readShares(ctx); err != nil || !all {
		return nil, err
	}
	m, c, err := k.buildMergedManifest()
	if err != nil {
		return nil, err
	}
	if k.step == FinalStep {
		// An unchanged final state must not displace a checkpoint with a step and metrics.
		if same, err := k.sameAsLast(ctx, m); same || err != nil {
			return nil, err
		}
	}
	// A name of this rank's own, see History.Commit.
	c.Manifest = fmt.Sprintf("%d-%d-%x", k.attempt.Lease, k.rank, k.repo.now().UnixNano())
	if err := writeMessage(ctx, k.repo.store, manifestKey(k.name, c.GetManifest()), m, objstore.Condition{Absent: true}); err != nil && !errors.Is(err, objstore.ErrCondition) {
		return nil, err
	}
	var gone []string
	var done *checkpointv1.Commit
	late := false
	if err := k.updateHead(ctx, func(h *checkpointv1.Head) {
		gone = nil
		if done, late = stepOf(h, k.attempt.Lease, k.step); late {
			return // another rank was first, or an answer was lost
		}
		c.Number = 1
		if n := len(h.GetCommits()); n > 0 {
			c.Number = h.GetCommits()[n-1].GetNumber() + 1
		}
		h.Commits, gone = k.attempt.Keep.apply(append(h.GetCommits(), c))
		done = c
	}); err != nil {
		return nil, err
	}
	if done == nil {
		return nil, k.errLate()
	}
	k.adoptHead(k.head)
	if done.GetManifest() != c.GetManifest() {
		gone = append(gone, c.GetManifest())
	}
	for i, name := range gone {
		gone[i] = manifestKey(k.name, name)
	}
	for rank := range k.ranks {
		gone = append(gone, k.shareKey(k.step, rank))
	}
	// What is left behind costs a little room until Collect finds it.
	_ = k.repo.store.Delete(ctx, gone...)
	return done, nil
}

// checkPassed returns ErrRanksOutOfStep if the rank that is waited for has passed this step, or has ended:
// it will not add a share any more.
func (k *Rank) checkPassed(ctx context.Context) (*checkpointv1.Commit, error) {
	for o, err := range k.repo.store.List(ctx, k.sharePrefix()) {
		if err != nil {
			return nil, err
		}
		var step uint64
		var rank uint32
		if n, _ := fmt.Sscanf(strings.TrimPrefix(o.Key, k.sharePrefix()), "%d.%d", &step, &rank); n < 2 || rank != k.next || step <= k.step {
			continue
		}
		// It may have come just before that, and all of them with it.
		if s, err := k.readShare(ctx, rank); s != nil || err != nil {
			return nil, err
		}
		if c, err := k.findCommit(ctx); c != nil || err != nil {
			return c, err
		}
		if step == FinalStep {
			return nil, fmt.Errorf("%w: rank %d has ended without step %d", ErrRanksOutOfStep, rank, k.step)
		}
		return nil, fmt.Errorf("%w: rank %d is at step %d, and this one at %d", ErrRanksOutOfStep, rank, step, k.step)
	}
	return nil, nil //nolint:nilnil // it may still come
}

// buildMergedManifest makes one checkpoint of the shares of all ranks.
func (k *Rank) buildMergedManifest() (*checkpointv1.Manifest, *checkpointv1.Commit, error) {
	var files []*file
	sum := &checkpointv1.Commit{TimeMs: k.repo.now().UnixMilli(), Lease: k.attempt.Lease, Node: k.attempt.Node, Ranks: k.ranks, Of: k.step}
	first, last := k.shares[0].at, k.shares[0].at
	for rank := range k.ranks {
		s := k.shares[rank]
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
			sum.UntilMs = at // all go on from there
		}
		mergeNote(sum, c.GetNote())
		own, err := filesOf(s.Manifest)
		if err != nil {
			return nil, nil, fmt.Errorf("rank %d: %w", rank, err)
		}
		folder := RankFolder(uint64(rank))
		files = append(files, &file{path: folder, mode: fs.ModeDir | 0o755, stamp: stamp{modified: c.GetTimeMs() * int64(time.Millisecond)}})
		for _, f := range own {
			f.path = folder + "/" + f.path
		}
		files = append(files, own...)
	}
	if last.Sub(first)+k.repo.now().Sub(k.added) > lookupValidFor {
		return nil, nil, fmt.Errorf("%w: some ranks came %s later than others, and what those have sent may be gone", ErrRanksOutOfStep, last.Sub(first).Round(time.Second))
	}
	m, c := manifestOf(files)
	sum.Files, sum.Bytes = c.GetFiles()-uint64(k.ranks), c.GetBytes()
	return m, sum, nil
}

// mergeNote adds the note of a rank to the checkpoint. Of each metric, the value of the lowest rank
// counts.
func mergeNote(sum *checkpointv1.Commit, said *checkpointv1.Note) {
	if said == nil {
		return
	}
	if sum.GetNote() == nil {
		sum.Note = &checkpointv1.Note{Step: said.Step, Metrics: map[string]float64{}}
	}
	for name, v := range said.GetMetrics() {
		if _, ok := sum.GetNote().GetMetrics()[name]; !ok {
			sum.Note.Metrics[name] = v
		}
	}
}

// sameAsLast says whether the newest checkpoint has the same files.
func (k *Rank) sameAsLast(ctx context.Context, m *checkpointv1.Manifest) (bool, error) {
	commits, err := k.repo.Commits(ctx, k.name)
	if err != nil || len(commits) == 0 {
		return false, err
	}
	last := commits[len(commits)-1]
	if last.GetRanks() != k.ranks {
		return false, nil
	}
	was, err := k.repo.readManifest(ctx, k.name, last)
	if err != nil {
		return false, err
	}
	return slices.EqualFunc(was.GetBlocks(), m.GetBlocks(), func(a, b *checkpointv1.Block) bool { return proto.Equal(a, b) }) &&
		slices.EqualFunc(was.GetFiles(), m.GetFiles(), func(a, b *checkpointv1.File) bool {
			// The time of a rank's folder is when it was saved.
			return proto.Equal(a, b) || fs.FileMode(a.GetMode()).IsDir() && a.GetMode() == b.GetMode() && bytes.Equal(a.GetPath(), b.GetPath())
		}), nil
}
