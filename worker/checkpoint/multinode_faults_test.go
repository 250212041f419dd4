// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore"
	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

// TestMultiNodeFaults: multi-node jobs of changing sizes are attempted again and again while the store
// fails, ranks do not come, come late or twice, attempts that were given up go on, and
// garbage is collected. What any rank finds is what all ranks of one attempt had saved for
// one step: the last that was acknowledged, or a later one whose answer was lost.
func TestMultiNodeFaults(t *testing.T) {
	t.Parallel()
	if *flagSeed != 0 {
		newMultiNodeWorld(t, *flagSeed).run()
		return
	}
	total := map[string]int{}
	seeds := max(*flagSeeds, 40) / 3 // each restores a dozen directories more than a single task
	for seed := range seeds {
		w := newMultiNodeWorld(t, seed+1)
		w.run()
		for what, n := range w.counts {
			total[what] += n
		}
		if t.Failed() {
			return
		}
	}
	t.Logf("%d seeds: %v", seeds, total)
	for _, what := range []string{"committed", "failed", "fenced", "apart", "incomplete", "restored", "resized", "deleted"} {
		if total[what] < int(seeds)/10 {
			t.Errorf("%s %d times only", what, total[what])
		}
	}
}

const multiNodeLine = "c/2/0"

type multiNodeWorld struct {
	*world
	attempts []*multiNodeAttempt
	// saved is what each rank had, by moment and rank.
	saved map[moment]map[int]map[string]string
	acked moment
	// owner is the last lease that has the line for sure.
	owner uint64
}

// moment is a step of an attempt.
type moment struct{ lease, step uint64 }

func (m moment) before(o moment) bool {
	return m.lease < o.lease || m.lease == o.lease && m.step < o.step
}

type multiNodeAttempt struct {
	lease, step uint64
	ranks       []*Rank
	dirs        []string
}

func newMultiNodeWorld(t *testing.T, seed uint64) *multiNodeWorld {
	return &multiNodeWorld{world: newWorld(t, seed), saved: map[moment]map[int]map[string]string{}}
}

func (w *multiNodeWorld) run() {
	defer func() {
		for _, a := range w.attempts {
			for _, dir := range a.dirs {
				_ = os.RemoveAll(filepath.Dir(dir))
			}
		}
	}()
	for range 40 {
		n := w.r.IntN(12)
		switch {
		case n == 0 || len(w.attempts) == 0:
			w.attempt()
		case n < 8:
			w.save(w.attempts[len(w.attempts)-1])
		case n == 8:
			w.save(w.attempts[w.r.IntN(len(w.attempts))])
		case n == 9: // one that had waited looks again, however late
			a := w.attempts[w.r.IntN(len(w.attempts))]
			if k := a.ranks[w.r.IntN(len(a.ranks))]; k.shares != nil {
				w.settle(a, k)
			}
		default:
			w.mem.pass(time.Duration(w.r.Int64N(int64(DeleteDelay))))
			if c, err := newRepo(w.store, w.mem.now).Collect(w.t.Context(), false); err == nil {
				w.counts["deleted"] += c.Deleted.Blocks + c.Manifests
			}
		}
	}
	w.auditMultiNode()
}

// attempt begins one on as many nodes as there are just now.
func (w *multiNodeWorld) attempt() {
	w.lease += 10
	a := &multiNodeAttempt{lease: w.lease}
	size := 1 + w.r.IntN(4)
	if n := len(w.attempts); n > 0 && len(w.attempts[n-1].ranks) != size {
		w.counts["resized"]++
	}
	var first *moment
	for rank := range size {
		l, err := newRepo(w.store, w.mem.now).Open(w.t.Context(), multiNodeLine, Attempt{Lease: w.lease, Keep: Keep{Last: 1 + w.r.IntN(2)}})
		if err != nil {
			w.counts["failed"]++
			return
		}
		w.owner = w.lease
		k := l.Rank(uint32(rank), uint32(size))
		tree := filepath.Join(w.t.TempDir(), "ckpt")
		if _, err := k.Restore(w.t.Context(), tree); err != nil {
			if errors.Is(err, ErrCorrupt) || errors.Is(err, objstore.ErrNotFound) {
				w.t.Errorf("seed %d: rank %d finds a damaged checkpoint: %v", w.seed, rank, err)
			}
			w.counts["failed"]++
			return
		}
		w.counts["restored"]++
		at := w.whole(tree, size)
		if first == nil {
			first = &at
			if at.before(w.acked) {
				w.t.Errorf("seed %d: lease %d begins at %v, and %v was acknowledged", w.seed, w.lease, at, w.acked)
			}
		} else if at != *first {
			w.t.Errorf("seed %d: rank %d begins at %v, and rank 0 at %v", w.seed, rank, at, *first)
		}
		a.ranks, a.dirs = append(a.ranks, k), append(a.dirs, filepath.Join(tree, RankFolder(uint64(rank))))
	}
	w.attempts = append(w.attempts, a)
}

// whole finds of which moment a tree is, and that it has all that was saved for it. Ranks
// of the attempt may have empty folders beside.
func (w *multiNodeWorld) whole(tree string, ranks int) (at moment) {
	entries, err := os.ReadDir(tree)
	if err != nil {
		w.t.Fatal(err)
	}
	found := map[int]map[string]string{}
	for _, e := range entries {
		var rank int
		if _, err := fmt.Sscan(e.Name(), &rank); err != nil {
			w.t.Fatalf("seed %d: %s", w.seed, e.Name())
		}
		files := content(w.t, filepath.Join(tree, e.Name()))
		if len(files) == 0 && rank < ranks {
			continue
		}
		found[rank] = files
		var m moment
		if _, err := fmt.Sscan(files["moment"], &m.lease, &m.step); err != nil {
			w.t.Fatalf("seed %d: rank %d has %q", w.seed, rank, files["moment"])
		}
		if len(found) > 1 && m != at {
			w.t.Errorf("seed %d: a mixture of %v and %v", w.seed, at, m)
		}
		at = m
	}
	want := w.saved[at]
	if len(found) != len(want) {
		w.t.Errorf("seed %d: the checkpoint of %v has %d ranks, want %d", w.seed, at, len(found), len(want))
	}
	for rank, files := range found {
		if !equal(files, want[rank]) {
			w.t.Errorf("seed %d: rank %d has at %v what it has not saved then", w.seed, rank, at)
		}
	}
	return at
}

// save has the ranks of an attempt come to the next step, in any order, mostly all of them.
func (w *multiNodeWorld) save(a *multiNodeAttempt) {
	if a.step == FinalStep {
		return
	}
	if a.step += 1 + w.r.Uint64N(2); w.r.IntN(20) == 0 {
		a.step = FinalStep
	}
	at := moment{a.lease, a.step}
	w.saved[at] = map[int]map[string]string{}
	for _, rank := range w.r.Perm(len(a.ranks)) {
		w.change(a.dirs[rank])
		path := filepath.Join(a.dirs[rank], "moment")
		_ = os.Remove(path)
		if err := os.WriteFile(path, fmt.Append(nil, at.lease, " ", at.step), 0o600); err != nil {
			w.t.Fatal(err)
		}
		w.saved[at][rank] = content(w.t, a.dirs[rank])
		if w.r.IntN(20) == 0 {
			continue // it never comes
		}
		if w.r.IntN(20) == 0 {
			w.mem.pass(time.Duration(w.r.Int64N(int64(2 * lookupValidFor))))
		}
		step := a.step
		k := a.ranks[rank]
		if err := k.AddShare(w.t.Context(), a.dirs[rank], step, &checkpointv1.Note{Step: &step}); err != nil {
			w.counts["failed"]++
			continue
		}
		w.settle(a, k)
	}
}

func (w *multiNodeWorld) settle(a *multiNodeAttempt, k *Rank) {
	c, err := k.MergeShares(w.t.Context())
	switch at := (moment{a.lease, k.step}); {
	case err == nil && c == nil:
		w.counts["incomplete"]++
	case err == nil && a.lease < w.owner:
		w.t.Errorf("seed %d: attempt %d was replaced, and has committed %v", w.seed, a.lease, c)
	case err == nil:
		if c.GetLease() != at.lease || c.GetOf() != at.step || int(c.GetRanks()) != len(a.ranks) {
			w.t.Errorf("seed %d: %v has the answer %v", w.seed, at, c)
		}
		w.counts["committed"]++
		if w.acked.before(at) {
			w.acked = at
		}
	case errors.Is(err, ErrFenced):
		w.counts["fenced"]++
	case errors.Is(err, ErrRanksOutOfStep):
		w.counts["apart"]++
	default:
		w.counts["failed"]++
	}
}

// auditMultiNode looks at the store as it is, without faults.
func (w *multiNodeWorld) auditMultiNode() {
	repo := newRepo(w.mem, w.mem.now)
	commits, err := repo.Commits(w.t.Context(), multiNodeLine)
	if err != nil {
		w.t.Fatal(err)
	}
	var last moment
	for _, c := range commits {
		dir := filepath.Join(w.t.TempDir(), "audit")
		if _, err := repo.Get(w.t.Context(), multiNodeLine, c.GetNumber(), dir); err != nil {
			w.t.Errorf("seed %d: %v", w.seed, err)
			continue
		}
		at := w.whole(dir, 0)
		if at != (moment{c.GetLease(), c.GetOf()}) || !last.before(at) {
			w.t.Errorf("seed %d: checkpoint %v has %v, after %v", w.seed, c, at, last)
		}
		last = at
		_ = os.RemoveAll(dir)
	}
	if last.before(w.acked) {
		w.t.Errorf("seed %d: the last is of %v, and %v was acknowledged", w.seed, last, w.acked)
	}
	// What was saved for steps that not all have come to is garbage.
	w.mem.pass(DeleteDelay + time.Second)
	if _, err := repo.Collect(w.t.Context(), false); err != nil {
		w.t.Fatal(err)
	}
	for key := range w.mem.objects {
		if strings.HasPrefix(key, historiesPrefix) && key != headKey(multiNodeLine) &&
			!slices.ContainsFunc(commits, func(c *checkpointv1.Commit) bool { return manifestKey(multiNodeLine, c.GetManifest()) == key }) {
			w.t.Errorf("seed %d: %s is left", w.seed, key)
		}
	}
}
