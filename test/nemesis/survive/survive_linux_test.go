// SPDX-License-Identifier: Apache-2.0

package survive

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials"

	"github.com/volley-batch/volley/internal/data/objstore/s3store"
	"github.com/volley-batch/volley/internal/data/objstore/s3test"
	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/testing/buildtest"
	"github.com/volley-batch/volley/internal/testing/longtest"
	"github.com/volley-batch/volley/internal/testing/netns"
	"github.com/volley-batch/volley/worker/checkpoint"
)

var (
	seed      = flag.Uint64("seed", 1, "of victims, times and faults")
	nNotices  = flag.Int("notices", longtest.Size(4, 8), "how many machines are told to go")
	nPoints   = flag.Int("points", longtest.Size(8, 16), "how often something is killed or cut off")
	away      = flag.Duration("away", 4*time.Second, "how long the store is away")
	duration  = flag.Duration("duration", 0, "after this time nothing more is killed or cut off; 0: when all points are done")
	nWorkers  = flag.Int("workers", 4, "machines that tasks run on")
	guard     = flag.Duration("guard", 0, "condemned blocks are deleted after this time and not a day; for a long life only, as a writer must be much faster")
	program   = flag.String("volley", "", "the volley to run; default: built from this tree")
	cpus      = 2
	faultRate = 0.02
)

// A task takes about as long at either size, and rests at least once.
var trainSteps, trainPause = longtest.Size[uint64](restSteps+1, 50), longtest.Size(80*time.Millisecond, 40*time.Millisecond)

func TestMain(m *testing.M) {
	netns.Main()
	for env, do := range map[string]func(string) error{trainEnv: train, relayEnv: relay} {
		if config := os.Getenv(env); config != "" {
			if err := do(config); err != nil {
				fmt.Fprintln(os.Stderr, err)
				os.Exit(1)
			}
			os.Exit(0)
		}
	}
	os.Exit(m.Run())
}

// build builds volley, with another guard of condemned blocks if one is wanted: the product
// needs no flag for it.
func build(t *testing.T) string {
	t.Helper()
	if *program != "" {
		return *program
	}
	path := filepath.Join(t.TempDir(), "volley")
	var args []string
	if *guard != 0 {
		const name = "../../../worker/checkpoint/block.go"
		const old = "const DeleteDelay = 24 * time.Hour\n"
		b, err := os.ReadFile(name)
		if err != nil || !strings.Contains(string(b), old) {
			t.Fatalf("%s has no %q: %v", name, old, err)
		}
		from, err := filepath.Abs(name)
		if err != nil {
			t.Fatal(err)
		}
		overlay, err := buildtest.Overlay(t.TempDir(), map[string]string{
			from: strings.Replace(string(b), old, fmt.Sprintf("const DeleteDelay time.Duration = %d\n", *guard), 1),
		})
		if err != nil {
			t.Fatal(err)
		}
		args = append(args, overlay)
	}
	if err := buildtest.Build(t.Context(), path, "cmd/volley", args...); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestSurvive is a life of tasks with checkpoints: first machines are told that they go, then
// everything dies at every point, and then the store is away.
func TestSurvive(t *testing.T) {
	t.Parallel()
	f := newField(t.Context(), t, build(t), *nWorkers, cpus, *seed, "--worker-lease", "4s", "--worker-reconnect", "1s")
	m := &mock{path: buildMock(t), w: f.workers[0]}
	if err := m.calm(); err != nil {
		t.Fatal(err)
	}
	for i, arg := range m.w.args {
		if arg == "--notices" {
			m.w.args[i+1] = "ec2"
		}
	}
	m.w.env = append(slices.Clip(f.env), "AWS_EC2_METADATA_DISABLED=false", "AWS_EC2_METADATA_SERVICE_ENDPOINT=http://127.0.0.1:"+mockPort)
	f.join()
	if *nNotices > 0 {
		t.Run("notices", func(t *testing.T) { f.on(t).testNotices(m) })
	}
	if *nPoints > 0 {
		t.Run("points", func(t *testing.T) { f.on(t).testPoints() })
	}
	if *away > 0 {
		t.Run("away", func(t *testing.T) { f.on(t).testAway() })
	}
	t.Run("store", func(t *testing.T) { f.on(t).testStore() })
}

// on has problems told to a part of the test.
func (f *field) on(t *testing.T) *field {
	g := *f
	g.t = t
	g.ctx, g.giveUp = context.WithCancel(t.Context())
	t.Cleanup(g.giveUp)
	return &g
}

// feed submits jobs so that there is always work, until stop, which waits for all of it and
// returns what all tasks have noted of it.
func (f *field) feed(w work) (stop func() []note) {
	ctx, cancel := context.WithCancel(f.ctx)
	var ids []string
	var notes []note
	books := f.books()
	var feeding sync.WaitGroup
	begun := map[string]bool{}
	look := func() {
		for _, b := range books {
			more, err := b.more()
			if err != nil {
				f.t.Error(err)
			}
			for _, n := range more {
				notes = append(notes, n)
				begun[fmt.Sprint(n.job, ":", n.index)] = true
			}
		}
	}
	name := w.name
	feeding.Go(func() {
		for ctx.Err() == nil {
			if look(); len(ids)*w.tasks-len(begun) < 2*cpus*len(f.workers) {
				w.name = fmt.Sprint(name, len(ids)+1)
				if out, code := f.run(nil, "submit", "-o", "name", f.write(w)); code == 0 {
					ids = append(ids, out)
				} else if !excused(out) {
					f.t.Errorf("volley submit: exit %d: %s", code, out)
					f.giveUp()
				}
			}
			_ = clock.Sleep(ctx, 100*time.Millisecond)
		}
	})
	return func() []note {
		cancel()
		feeding.Wait()
		for _, id := range ids {
			f.finished(id, w)
		}
		look()
		return notes
	}
}

func (f *field) books() (list []*notebook) {
	for _, w := range f.workers {
		b := &notebook{path: f.path("notes", w.Name())}
		if info, err := os.Stat(b.path); err == nil {
			b.at = info.Size()
		}
		list = append(list, b)
	}
	return list
}

// finished waits for the end of a job, all of whose tasks have to succeed. Where machines die
// one may have lost more of them than a task is forgiven.
func (f *field) finished(id string, w work) {
	f.t.Helper()
	f.calm[id] = w.attempts == 1
	var out string
	var code int
	f.until("job "+id, func() bool {
		out, code = f.run(nil, "wait", id)
		return code == 0 || !excused(out)
	})
	for line := range strings.Lines(out) {
		if strings.HasPrefix(line, "failed ") && strings.Contains(line, "Host EC2 ") && w.attempts > 1 {
			f.t.Logf("job %s: %s", id, strings.TrimSpace(line))
			code = 0
		}
	}
	if code != 0 || strings.Contains(out, "failed to start") {
		why, _ := f.run(nil, "why", id)
		f.t.Errorf("job %s: exit %d: %s\n%s", id, code, out, why)
	}
}

func (f *field) testNotices(m *mock) {
	n := &notices{}
	n.left.Store(int64(*nNotices))
	// No attempt is left to charge anything to.
	stop := f.feed(work{name: "warned", tasks: 16, steps: trainSteps, pause: trainPause, attempts: 1})
	var lanes sync.WaitGroup
	for i, w := range f.workers {
		by := warner(file{f.path("gone", w.Name())})
		if i == 0 {
			by = m
		}
		lanes.Go(func() { f.warn(w, by, *seed+uint64(i), n) })
	}
	lanes.Wait()
	notes := stop()
	vain := lost(notes)
	f.t.Logf("%d notices, %d of them by the metadata service; a task was told after: %s", len(n.detected), n.mocked, spread(n.detected))
	f.t.Logf("lost work of attempts that were stopped: %s", spread(vain))
	for _, bad := range judge(notes) {
		f.t.Error(bad)
	}
	// Of a few on a busy machine this would say how busy it is.
	if p := percentile(vain, .99); p > interval && *nNotices >= 100 {
		f.t.Errorf("one of a hundred has lost %v and more, want at most %v", p, interval)
	}
	if len(n.detected) < *nNotices {
		f.t.Errorf("%d notices, want %d", len(n.detected), *nNotices)
	}
	f.reasons(notes)
}

// reasons looks at some attempts that were stopped.
func (f *field) reasons(notes []note) {
	seen := 0
	for name, attempts := range tasks(notes) {
		for i, a := range attempts[:len(attempts)-1] {
			if a.told == nil || seen == 20 {
				continue
			}
			seen++
			want := fmt.Sprintf("Host EC2 (instance %s) terminated.", a.told.node)
			if out := f.cli("show", name, "-o", "json"); !strings.Contains(out, want) {
				f.t.Errorf("attempt %d of %s: want %q in\n%s", i+1, name, want, out)
			}
		}
	}
	if seen == 0 {
		f.t.Error("no task was told to end")
	}
}

func (f *field) testPoints() {
	p := &points{count: map[string]int{}}
	p.left.Store(int64(*nPoints))
	stop := f.feed(work{name: "hurt", tasks: 16, steps: trainSteps, pause: trainPause, attempts: 100})
	f.proxy.set(faultRate)
	begin := clock.Now()
	if *duration > 0 {
		defer time.AfterFunc(*duration, func() { p.left.Store(0) }).Stop()
	}
	var lanes sync.WaitGroup
	for i, w := range f.workers {
		lanes.Go(func() { f.hurt(w, *seed+uint64(i), p) })
	}
	whole := 0
	lanes.Go(func() { whole = f.collect(*seed, p) })
	f.shake(*seed, p)
	lanes.Wait()
	f.proxy.set(0)
	took := since(begin)
	notes := stop()
	total := 0
	for _, n := range p.by(0) {
		total += n
	}
	f.t.Logf("%d points in %v, while the store was asked for: %v; victims: %v; faults of the proxy: %v; %d whole collections", total, took, p.by(0), p.by(1), f.proxy.faults, whole)
	f.t.Logf("%d tasks were begun %d times, and told of %d checkpoints", len(tasks(notes)), count(notes, began), count(notes, saved))
	for _, bad := range judge(notes) {
		f.t.Error(bad)
	}
}

// shake kills the coordinator and the store at requests of any worker.
func (f *field) shake(seed uint64, p *points) {
	r := rand.New(rand.NewPCG(seed, 5))
	for f.ctx.Err() == nil && p.left.Add(-1) >= 0 {
		client := f.workers[r.IntN(len(f.workers))].Name()
		victim, die, rise := coordinatorDies, func() { f.coordinator.kill(false) }, f.coordinator.start
		if r.IntN(2) == 0 {
			victim, die, rise = storeDies, f.store.Kill, f.store.Restart
		}
		p.note(f.strike(client, r, []string{syncing, committing, restoring}, die), victim)
		_ = clock.Sleep(f.ctx, time.Duration(r.Int64N(int64(time.Second))))
		rise()
		_ = clock.Sleep(f.ctx, time.Duration(r.Int64N(int64(2*time.Second))))
	}
}

// testAway: without a store tasks go on, nobody is told of a checkpoint that is not there, and
// all is stored when it is back.
func (f *field) testAway() {
	const pause = 100 * time.Millisecond
	w := work{name: "away", tasks: cpus * len(f.workers), steps: 1 << 40, pause: pause, attempts: 1}
	books := f.books()
	var notes []note
	id := f.cli("submit", "-o", "name", f.write(w))
	look := func() {
		for _, b := range books {
			more, err := b.more()
			if err != nil {
				f.t.Fatal(err)
			}
			// Tasks of a part that has failed may still run.
			notes = append(notes, slices.DeleteFunc(more, func(n note) bool { return n.job != id })...)
		}
	}
	f.until("checkpoints of all tasks", func() bool {
		look()
		saves := 0
		for _, attempts := range tasks(notes) {
			if a := attempts[0]; a.began != nil && len(a.steps) > 10 && (a.began.index%2 == 1 || len(a.saves) > 1) {
				saves++
			}
		}
		return saves == w.tasks
	})
	f.store.Kill()
	gone := clock.Now()
	_ = clock.Sleep(f.ctx, *away)
	// The store stays away until every task has shown that it goes on without it.
	f.until("a step of every task without a store", func() bool {
		look()
		for _, attempts := range tasks(notes) {
			if steps := attempts[0].steps; steps[len(steps)-1].at <= gone {
				return false
			}
		}
		return true
	})
	back := clock.Now()
	f.store.Restart()
	f.until("checkpoints after the return", func() bool {
		look()
		saves := 0
		for _, attempts := range tasks(notes) {
			if a := attempts[0]; a.began.index%2 == 1 || len(a.saves) > 0 && a.saves[len(a.saves)-1].at > back {
				saves++
			}
		}
		return saves == w.tasks
	})
	if err := os.WriteFile(f.path("notes", enough+id), nil, 0o600); err != nil {
		f.t.Fatal(err)
	}
	f.finished(id, w)
	look()
	during := func(list []note) (n int) {
		for _, x := range list {
			if x.at > gone && x.at < back {
				n++
			}
		}
		return n
	}
	fewest, after := 1<<30, time.Duration(0)
	for name, attempts := range tasks(notes) {
		if len(attempts) != 1 {
			f.t.Errorf("task %s was begun %d times", name, len(attempts))
		}
		a := attempts[0]
		// The store may have taken the checkpoint of an earlier step just before it went.
		isOfEarlierStep := func(save note) bool {
			return slices.ContainsFunc(a.steps, func(s note) bool { return s.step == save.step && s.at <= gone })
		}
		if n := during(slices.DeleteFunc(slices.Clone(a.saves), isOfEarlierStep)); n > 0 {
			f.t.Errorf("task %s: %d checkpoints were acknowledged while there was no store", name, n)
		}
		fewest = min(fewest, during(a.steps))
		for _, s := range a.saves {
			if s.at > back {
				after = max(after, s.at.Sub(back))
				break
			}
		}
	}
	f.t.Logf("%v without a store: each of %d tasks has done %d steps and more, and had a checkpoint %v after its return at the latest", back.Sub(gone), w.tasks, fewest, after)
	for _, bad := range judge(notes) {
		f.t.Error(bad)
	}
}

// testStore looks at everything that is in the store in the end.
func (f *field) testStore() {
	cfg, err := s3store.ParseURL(f.store.URL(bucket))
	if err != nil {
		f.t.Fatal(err)
	}
	cfg.Credentials = credentials.NewStaticCredentialsProvider(s3test.AccessKey, s3test.SecretKey, "")
	store, err := s3store.Open(f.ctx, cfg)
	if err != nil {
		f.t.Fatal(err)
	}
	repo := checkpoint.NewRepo(store)
	ends := map[string]uint64{} // the step with which each task has ended
	for _, b := range f.books() {
		b.at = 0
		notes, err := b.more()
		if err != nil {
			f.t.Fatal(err)
		}
		for _, n := range notes {
			if n.what == ended {
				ends[fmt.Sprintf("%s/%d", n.job, n.index)] = n.step
			}
		}
	}
	lines, count := map[string]uint64{}, 0
	for line, err := range repo.Histories(f.ctx, "") {
		if err != nil {
			f.t.Fatal(err)
		}
		commits, err := repo.Commits(f.ctx, line)
		if err != nil {
			f.t.Fatal(err)
		}
		_, name, _ := strings.Cut(line, "/")
		_, text, _ := strings.Cut(name, "/")
		index, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			f.t.Fatalf("line %q: %v", line, err)
		}
		lease := uint64(0)
		for _, c := range commits {
			dir := f.path("fetched")
			_, err := repo.Get(f.ctx, line, c.GetNumber(), dir)
			if err == nil {
				lines[name], err = readState(dir, index)
			}
			if err != nil {
				f.t.Errorf("checkpoint %d of %s: %v", c.GetNumber(), line, err)
			}
			if err := os.RemoveAll(dir); err != nil {
				f.t.Fatal(err)
			}
			if c.GetLease() < lease {
				f.t.Errorf("%s: checkpoint %d is by lease %d, and one before by %d", line, c.GetNumber(), c.GetLease(), lease)
			}
			lease = c.GetLease()
			count++
		}
	}
	older := 0
	for name, step := range ends {
		job, _, _ := strings.Cut(name, "/")
		switch {
		case lines[name] == step:
		case !f.calm[job]: // its machine may have died between its end and the checkpoint
			older++
		default:
			f.t.Errorf("task %s has ended with step %d, and step %d is in the store", name, step, lines[name])
		}
	}
	f.t.Logf("%d checkpoints of %d tasks are whole, %d of them from before an end that was noted; requests: %v", count, len(lines), older, maps.Clone(f.proxy.requests))
}
