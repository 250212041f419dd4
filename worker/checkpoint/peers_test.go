// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/sys/clock"
)

// lan is machines that reach each other.
type lan struct {
	delay time.Duration // until news are heard

	mu  sync.Mutex
	all []*machine
}

// machine is one of them; it is Peers for itself, and a Peer for the others.
type machine struct {
	lan   *lan
	id    string
	cache *Cache
	repo  *Repo
	log   bytes.Buffer
	// what it does instead of giving a block.
	instead func(ctx context.Context) (io.ReadCloser, error)
	asked   atomic.Int64

	told []news
}

type news struct {
	marks string
	at    time.Time
}

func (l *lan) machine(t *testing.T, store objstore.Store) *machine {
	t.Helper()
	m := &machine{lan: l, id: fmt.Sprintf("m%02d", len(l.all)), repo: NewRepo(store)}
	m.cache = openCache(t, filepath.Join(t.TempDir(), "cache"), 1<<40)
	m.repo.UseCache(m.cache)
	m.repo.UsePeers(m, slog.New(slog.NewTextHandler(&m.log, nil)))
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, m)
	return m
}

func (m *machine) Self() string   { return m.id }
func (m *machine) ID() string     { return m.id }
func (m *machine) String() string { return m.id }

func (m *machine) Announce() {
	m.lan.mu.Lock()
	defer m.lan.mu.Unlock()
	m.told = append(m.told, news{m.cache.Marks(), time.Now()})
}

func (m *machine) WithMarks(marks []string) (has []Peer) {
	m.lan.mu.Lock()
	defer m.lan.mu.Unlock()
	for _, o := range m.lan.all {
		if o != m && slices.ContainsFunc(o.told, func(n news) bool {
			return time.Since(n.at) >= m.lan.delay && slices.ContainsFunc(marks, func(s string) bool { return strings.Contains(n.marks, s) })
		}) {
			has = append(has, o)
		}
	}
	return has
}

func (m *machine) Block(ctx context.Context, name [sha256.Size]byte) (io.ReadCloser, error) {
	m.asked.Add(1)
	if m.instead != nil {
		return m.instead(ctx)
	}
	r, w := io.Pipe()
	go func() { _ = w.CloseWithError(m.cache.ServeBlock(ctx, name, w)) }()
	return r, nil
}

// model stores files in so many blocks, and returns how they look.
func model(t *testing.T, store objstore.Store, blocks int) map[string]string {
	t.Helper()
	dir := t.TempDir()
	files := map[string]string{}
	for i := range blocks {
		files[fmt.Sprintf("layer%02d", i)] = noise(uint64(i), smallFileBytes)
	}
	tree(t, dir, files)
	commit(t, open(t, NewRepo(store), 1), dir, nil)
	return shown(t, dir)
}

// begin restores the model on a machine, and looks at every byte.
func (m *machine) begin(t *testing.T, want map[string]string) {
	t.Helper()
	back := filepath.Join(t.TempDir(), "back")
	if _, err := m.repo.Get(t.Context(), "c/1/0", 0, back); err != nil {
		t.Error(err)
		return
	}
	same(t, shown(t, back), want)
}

// TestPeers: four machines begin with the same model at once, and each block leaves the
// store about once. One that begins later gets nothing from there, and without a cache of its
// own neither.
func TestPeers(t *testing.T) {
	t.Parallel()
	store := &fetches{Store: openDir(t), of: map[string]int{}}
	const blocks = 20
	want := model(t, store, blocks)
	store.total()
	l := &lan{}
	var begin sync.WaitGroup
	for range 4 {
		m := l.machine(t, store)
		begin.Go(func() { m.begin(t, want) })
	}
	begin.Wait()
	if n := store.total(); n < blocks || n > blocks*3/2 {
		t.Errorf("%d blocks have left the store for four machines: the model has %d", n, blocks)
	}
	late := l.machine(t, store)
	late.repo.blocks.cache = nil
	late.begin(t, want)
	if n := store.total(); n != 0 {
		t.Errorf("%d blocks have left the store for one that came late", n)
	}
	if o := late.repo.RestoredBytes(); o != (RestoredBytes{Peers: blocks * smallFileBytes}) {
		t.Errorf("it has them from %+v", o)
	}
}

// TestMoves: a task begins with a model, changes a part of it and goes on elsewhere. What is
// still the same comes from where it was; what it has saved, from the store.
func TestMoves(t *testing.T) {
	t.Parallel()
	store := &fetches{Store: openDir(t), of: map[string]int{}}
	const blocks, changed = 20, 2
	model(t, store, blocks)
	l := &lan{}
	first, second := l.machine(t, store), l.machine(t, store)
	dir := filepath.Join(t.TempDir(), "task")
	attempt := func(m *machine, lease uint64) *History {
		t.Helper()
		line, err := m.repo.Open(t.Context(), "c/2/0", Attempt{Lease: lease, From: []Source{{History: "c/1/0"}}})
		if err == nil {
			_, err = line.Restore(t.Context(), dir)
		}
		if err != nil {
			t.Fatal(err)
		}
		return line
	}
	line := attempt(first, 2)
	for i := range changed {
		tree(t, dir, map[string]string{fmt.Sprintf("layer%02d", i): noise(uint64(100+i), smallFileBytes)})
	}
	commit(t, line, dir, nil)
	want := shown(t, dir)
	dir = filepath.Join(t.TempDir(), "task")
	line = attempt(second, 3)
	same(t, shown(t, dir), want)
	if o := line.RestoredBytes(); o != (RestoredBytes{Peers: (blocks - changed) * smallFileBytes, Store: changed * smallFileBytes}) {
		t.Errorf("the next attempt has begun with %+v", o)
	}
}

// TestBadPeers: whatever others do, a restore has the right bytes, takes a bounded time
// longer, and does not ask them again soon.
//
//test:system
//test:norace
func TestBadPeers(t *testing.T) {
	t.Parallel()
	const blocks = 17
	for name, tt := range map[string]struct {
		instead func(ctx context.Context) (io.ReadCloser, error)
		within  time.Duration
		asked   int64 // at most, by the second restore
		log     string
	}{
		"slow": {
			func(ctx context.Context) (io.ReadCloser, error) { <-ctx.Done(); return nil, ctx.Err() },
			2 * peerBlockTimeout, 0, "did not deliver",
		},
		"dripping": {
			func(ctx context.Context) (io.ReadCloser, error) { return io.NopCloser(&drips{ctx}), nil },
			2 * peerBlockTimeout, 0, "did not deliver",
		},
		"gone": {
			func(context.Context) (io.ReadCloser, error) { return nil, errors.New("connection refused") },
			time.Second, 0, "connection refused",
		},
		"short": {
			func(context.Context) (io.ReadCloser, error) { return io.NopCloser(strings.NewReader("a")), nil },
			time.Second, 0, "unexpected EOF",
		},
		"busy": {func(context.Context) (io.ReadCloser, error) { return nil, ErrBusy }, time.Second, 5 * blocks, ""},
		"away": {func(context.Context) (io.ReadCloser, error) { return nil, ErrNotCached }, time.Second, 2 * blocks, ""},
		"lying": {
			func(context.Context) (io.ReadCloser, error) {
				return io.NopCloser(strings.NewReader(noise(99, smallFileBytes))), nil
			},
			time.Second, 0, "corrupt checkpoint block",
		},
		"lying at length": {
			func(context.Context) (io.ReadCloser, error) {
				return io.NopCloser(strings.NewReader(noise(99, 2*smallFileBytes))), nil
			},
			time.Second, 0, "corrupt checkpoint block",
		},
		"damaged": {
			func(context.Context) (io.ReadCloser, error) {
				return io.NopCloser(io.MultiReader(strings.NewReader(noise(99, smallFileBytes)), failing{})), nil
			},
			time.Second, 0, "the disk is broken",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				store := &fetches{Store: openDir(t), of: map[string]int{}}
				want := model(t, store, blocks)
				store.total()
				l := &lan{}
				bad, good := l.machine(t, store), l.machine(t, store)
				bad.begin(t, want)
				store.total()
				bad.instead = tt.instead
				for range 2 {
					bad.asked.Store(0)
					good.repo.UseCache(openCache(t, filepath.Join(t.TempDir(), "new"), 1<<40))
					began := time.Now()
					good.begin(t, want)
					if took := time.Since(began); took > tt.within {
						t.Errorf("the restore has waited for %s, want at most %s", took, tt.within)
					}
					if n := store.total(); n != blocks {
						t.Errorf("%d blocks are from the store, want %d", n, blocks)
					}
				}
				if n := bad.asked.Load(); n > tt.asked {
					t.Errorf("it was asked %d times again", n)
				}
				if log := good.log.String(); !strings.Contains(log, tt.log) || tt.log == "" && log != "" {
					t.Errorf("log: %q, want %q", log, tt.log)
				}
			})
		})
	}
}

// TestNobodyGives: a hundred machines say that they have a model, and none answers.
//
//test:system
//test:norace
func TestNobodyGives(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := &fetches{Store: openDir(t), of: map[string]int{}}
		want := model(t, store, 60)
		l := &lan{}
		m := l.machine(t, store)
		m.begin(t, want)
		for range 100 {
			bad := l.machine(t, store)
			bad.told = m.told
			bad.instead = func(ctx context.Context) (io.ReadCloser, error) { <-ctx.Done(); return nil, ctx.Err() }
		}
		m.instead = l.all[1].instead
		began := time.Now()
		l.machine(t, store).begin(t, want)
		if took := time.Since(began); took < peerBlockTimeout || took > maxTimeLostToPeers+2*peerBlockTimeout {
			t.Errorf("the restore has waited for %s", took)
		}
	})
}

// drips gives a byte each second.
type drips struct{ ctx context.Context }

func (d *drips) Read(p []byte) (int, error) {
	select {
	case <-time.After(time.Second):
		return copy(p, "x"), nil
	case <-d.ctx.Done():
		return 0, d.ctx.Err()
	}
}

type failing struct{}

func (failing) Read([]byte) (int, error) { return 0, errors.New("the disk is broken") }

// slowStore takes some time for each block.
type slowStore struct {
	fetches
	took time.Duration
}

func (s *slowStore) Get(ctx context.Context, key string, offset, n int64) (io.ReadCloser, objstore.Object, error) {
	if err := clock.Sleep(ctx, s.took); err != nil { // in a bubble
		return nil, objstore.Object{}, err
	}
	return s.fetches.Get(ctx, key, offset, n)
}

// TestHundredBegin: a hundred machines begin with one model in the same moment, and hear of
// each other a while later.
//
//test:system
//test:norace
func TestHundredBegin(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const machines, blocks = 100, 100
		dir := openDir(t)
		b := newRepo(dir, time.Now).blocks
		var all []block
		names := map[sum]bool{}
		for i := range blocks {
			one, _, err := b.put(t.Context(), fmt.Append(nil, "block ", i))
			if err != nil {
				t.Fatal(err)
			}
			all, names[one.sum] = append(all, one), true
		}
		store := &slowStore{fetches: fetches{Store: dir, of: map[string]int{}}, took: 200 * time.Millisecond}
		l := &lan{delay: 100 * time.Millisecond}
		for range machines {
			l.machine(t, store)
		}
		var begin errgroup.Group
		began := time.Now()
		for _, m := range l.all {
			begin.Go(func() error {
				d := &download{blockStore: m.repo.blocks}
				defer d.announceBlocks(names)()
				var left []*pendingBlock
				var g errgroup.Group
				g.SetLimit(8)
				for _, b := range all {
					left = append(left, &pendingBlock{block: b, run: func() error { return d.getBlock(t.Context(), b, inMemory(make([]byte, b.size))) }})
				}
				for ; len(left) > 0; left = left[1:] {
					d.pickNext(t.Context(), left)
					g.Go(left[0].run)
				}
				return g.Wait()
			})
		}
		if err := begin.Wait(); err != nil {
			t.Fatal(err)
		}
		n := store.total()
		t.Logf("%.2f copies have left the store for %d machines, in %s", float64(n)/blocks, machines, time.Since(began))
		if n > 4*blocks {
			t.Errorf("%d blocks have left the store for a hundred machines: the model has %d", n, blocks)
		}
	})
}
