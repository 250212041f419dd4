// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/data/objstore/objstoretest"
)

var (
	flagSeed  = flag.Uint64("seed", 0, "simulate this seed only")
	flagSeeds = flag.Uint64("seeds", 40, "how many seeds to simulate")
)

// TestFaults: tasks are attempted again and again while the store fails, answers to what
// was done are lost, attempts that were given up go on, garbage is collected, and days
// pass. What is restored is always a directory as it was committed, the last that was
// acknowledged or one whose answer was lost; nothing is added by who was replaced; and in
// the end every checkpoint that a head names is there.
func TestFaults(t *testing.T) {
	t.Parallel()
	if *flagSeed != 0 {
		newWorld(t, *flagSeed).run()
		return
	}
	total := map[string]int{}
	for seed := range *flagSeeds {
		w := newWorld(t, seed+1)
		w.run()
		for what, n := range w.counts {
			total[what] += n
		}
		if t.Failed() {
			return
		}
	}
	t.Logf("%d seeds: %v", *flagSeeds, total)
	for _, what := range []string{"committed", "failed", "fenced", "restored", "deleted", "shared", "inherited"} {
		if total[what] < int(*flagSeeds)/10 {
			t.Errorf("%s %d times only", what, total[what])
		}
	}
}

type world struct {
	t      *testing.T
	seed   uint64
	r      *rand.Rand
	mem    *memory
	store  *objstoretest.Faulty
	cache  *Cache
	tasks  []*simTask
	lease  uint64
	n      int
	counts map[string]int
}

// simTask is one line, and what may be restored of it.
type simTask struct {
	name     string
	may      []map[string]string
	attempts []*simAttempt
	// from is the task whose checkpoint it begins with; nil: none, or it has begun.
	from *simTask
}

type simAttempt struct {
	repo *Repo
	line *History
	dir  string
}

func newWorld(t *testing.T, seed uint64) *world {
	mem := &memory{time: time.Unix(1_800_000_000, 0), objects: map[string]stored{}}
	r := rand.New(rand.NewPCG(seed, 0))
	p := r.Float64() * 0.1
	w := &world{t: t, seed: seed, r: r, mem: mem, cache: openCache(t, t.TempDir(), 1<<10), counts: map[string]int{}}
	w.store = objstoretest.NewFaulty(&meddler{memory: mem, w: w}, seed, objstoretest.Faults{Before: p, After: p, Refused: p, Broken: p, Cut: p})
	for i := range 2 {
		w.tasks = append(w.tasks, &simTask{name: fmt.Sprint("c/1/", i), may: []map[string]string{{}}})
	}
	return w
}

// meddler has things happen between any two steps of a writer: time passes, and garbage
// is collected.
type meddler struct {
	*memory
	w    *world
	busy atomic.Bool
	n    atomic.Int64
}

func (m *meddler) meddle(ctx context.Context, key string) {
	if !strings.HasPrefix(key, "blocks/") && !strings.HasPrefix(key, historiesPrefix) || !m.busy.CompareAndSwap(false, true) {
		return
	}
	defer m.busy.Store(false)
	if m.w.seed%3 == 0 || m.n.Add(1)%7 != 0 {
		return
	}
	m.pass(DeleteDelay / 10)
	_, _ = newRepo(m.memory, m.now).Collect(ctx, false)
}

func (m *meddler) Get(ctx context.Context, key string, offset, n int64) (io.ReadCloser, objstore.Object, error) {
	m.meddle(ctx, key)
	return m.memory.Get(ctx, key, offset, n)
}

func (m *meddler) Put(ctx context.Context, key string, body io.ReadSeeker, cond objstore.Condition) (objstore.Object, error) {
	m.meddle(ctx, key)
	return m.memory.Put(ctx, key, body, cond)
}

func (w *world) run() {
	defer func() {
		for _, k := range w.tasks {
			for _, a := range k.attempts {
				_ = os.RemoveAll(a.dir)
			}
		}
	}()
	for range 40 {
		k := w.tasks[w.r.IntN(len(w.tasks))]
		switch n := w.r.IntN(11); {
		case n == 10:
			w.follow(k)
		case n == 0 || len(k.attempts) == 0:
			w.attempt(k)
		case n < 7:
			a := k.attempts[len(k.attempts)-1]
			w.change(a.dir)
			w.commit(k, a)
		case n == 7 && len(k.attempts) > 1:
			a := k.attempts[w.r.IntN(len(k.attempts)-1)]
			w.change(a.dir)
			w.commit(k, a)
		default:
			w.mem.pass(time.Duration(w.r.Int64N(int64(DeleteDelay))))
			c, err := newRepo(w.store, w.mem.now).Collect(w.t.Context(), w.r.IntN(4) == 0)
			if err == nil {
				w.counts["deleted"] += c.Deleted.Blocks
			}
		}
	}
	w.audit()
}

// attempt is a new one on a machine of its own. The one before may go on.
func (w *world) attempt(k *simTask) {
	w.lease++
	a := &simAttempt{repo: newRepo(w.store, w.mem.now)}
	if w.r.IntN(2) == 0 { // on a node that keeps some blocks
		a.repo.UseCache(w.cache)
	}
	as := Attempt{Lease: w.lease, Keep: Keep{Last: 1 + w.r.IntN(3)}}
	if k.from != nil {
		as.From = []Source{{History: "c/none/0"}, {History: k.from.name}}
		k.may = append(k.may, k.from.may...) // also when only the answer is lost
	}
	var err error
	if a.line, err = a.repo.Open(w.t.Context(), k.name, as); err != nil {
		w.counts["failed"]++
		return
	}
	w.n++
	if k.from != nil && a.line.Last() != nil {
		w.counts["inherited"]++
	}
	k.from = nil
	a.dir = filepath.Join(w.t.TempDir(), "ckpt")
	if _, err := a.line.Restore(w.t.Context(), a.dir); err != nil {
		if errors.Is(err, ErrCorrupt) || errors.Is(err, objstore.ErrNotFound) {
			w.t.Errorf("seed %d: %s cannot be restored: %v", w.seed, k.name, err)
		}
		w.counts["failed"]++
		return
	}
	w.counts["restored"]++
	got := content(w.t, a.dir)
	if !slices.ContainsFunc(k.may, func(m map[string]string) bool { return equal(m, got) }) {
		w.t.Errorf("seed %d: %s has %v, which was never committed", w.seed, k.name, got)
	}
	// What an attempt that was replaced has begun can no longer be done.
	k.may = []map[string]string{got}
	k.attempts = append(k.attempts, a)
}

// follow ends a task for good. One of another job begins with what it has, and one time in
// two that is dropped at once.
func (w *world) follow(k *simTask) {
	i := slices.Index(w.tasks, k)
	w.tasks[i] = &simTask{name: fmt.Sprintf("%s+", k.name), may: []map[string]string{{}}, from: k}
	for range w.r.IntN(4) {
		if w.attempt(w.tasks[i]); w.tasks[i].from == nil {
			break
		}
	}
	if w.tasks[i].from == nil && w.r.IntN(2) == 0 {
		if _, err := newRepo(w.mem, w.mem.now).Drop(w.t.Context(), k.name); err != nil {
			w.t.Fatal(err)
		}
	}
}

func (w *world) commit(k *simTask, a *simAttempt) {
	current := a == k.attempts[len(k.attempts)-1]
	want, before := content(w.t, a.dir), a.line.Last()
	c, err := a.line.Commit(w.t.Context(), a.dir, nil)
	switch {
	case err == nil && !current && c == before: // nothing was new
	case err == nil && !current:
		w.t.Errorf("seed %d: attempt %d of %s was replaced, and has committed %v", w.seed, a.line.attempt.Lease, k.name, c)
	case err == nil:
		w.counts["committed"]++
		if c.GetSent() < c.GetBytes() {
			w.counts["shared"]++
		}
		k.may = []map[string]string{want}
	case errors.Is(err, ErrFenced):
		w.counts["fenced"]++
	case current:
		w.counts["failed"]++
		k.may = append(k.may, want)
	}
}

// change writes, removes and rewrites files whose content is often that of others.
func (w *world) change(dir string) {
	for range 1 + w.r.IntN(3) {
		path := filepath.Join(dir, fmt.Sprint(w.r.IntN(4)))
		if w.r.IntN(4) == 0 {
			_ = os.Remove(path)
			continue
		}
		text := noise(w.r.Uint64N(6), 100)
		if w.r.IntN(20) == 0 {
			text = noise(w.r.Uint64N(3), smallFileBytes+1)
		}
		_ = os.Remove(path) // another inode: the clock of the file system may not have moved
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			w.t.Fatal(err)
		}
	}
}

// audit looks at the store as it is, without faults.
func (w *world) audit() {
	for _, k := range w.tasks {
		repo := newRepo(w.mem, w.mem.now)
		commits, err := repo.Commits(w.t.Context(), k.name)
		if err != nil {
			w.t.Fatal(err)
		}
		for i, c := range commits {
			dir := filepath.Join(w.t.TempDir(), "audit")
			if _, err := repo.Get(w.t.Context(), k.name, c.GetNumber(), dir); err != nil {
				w.t.Errorf("seed %d: %v", w.seed, err)
				continue
			}
			if got := content(w.t, dir); i == len(commits)-1 && !slices.ContainsFunc(k.may, func(m map[string]string) bool { return equal(m, got) }) {
				w.t.Errorf("seed %d: the last of %s was never committed", w.seed, k.name)
			}
			_ = os.RemoveAll(dir)
		}
	}
}

func content(t *testing.T, dir string) map[string]string {
	t.Helper()
	out := map[string]string{}
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		b, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			t.Fatal(err)
		}
		out[e.Name()] = string(b)
	}
	return out
}

func equal(a, b map[string]string) bool {
	if len(a) != len(b) {
		return false
	}
	for k, v := range a {
		if w, ok := b[k]; !ok || v != w {
			return false
		}
	}
	return true
}
