// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/buildtest"
	"github.com/volley-batch/volley/internal/testing/envtest"
	"github.com/volley-batch/volley/internal/testing/netns"
)

var (
	seed     = flag.Uint64("seed", 1, "seed of a long life")
	duration = flag.Duration("duration", 0, "how long faults go on; 0: a short life with a fixed plan")
	tasks    = flag.Int("tasks", 50_000, "tasks of a long life")
	mode     = flag.String("mode", string(Everything), "who is hurt: everything, or coordinators")
	lease    = flag.Duration("lease", 30*time.Second, "--worker-lease of the coordinators")
	program  = flag.String("volley", "", "the volley to run; default: built from this tree")
	keep     = flag.String("keep", "", "directory for the files of the run, which stay there; default: a temporary one")
	result   = flag.String("result", "", "file for the result of a long life, as JSON")
)

func TestMain(m *testing.M) {
	Main()
	os.Exit(m.Run())
}

// programs builds what runs in the cluster, volley with these flags.
func programs(t *testing.T, flags ...string) (volley, task string) {
	t.Helper()
	dir := t.TempDir()
	volley, task = filepath.Join(dir, "volley"), filepath.Join(dir, "task")
	for path, pkg := range map[string]string{volley: "cmd/volley", task: "test/nemesis/task"} {
		if path == volley && *program != "" {
			continue
		}
		var args []string
		if path == volley && raced {
			args = append(args, "-race")
		}
		if path == volley {
			args = append(args, flags...)
		}
		if err := buildtest.Build(t.Context(), path, pkg, args...); err != nil {
			t.Fatal(err)
		}
	}
	if *program != "" {
		return *program, task
	}
	return volley, task
}

// options are those that flags name.
func options(t *testing.T) Options {
	t.Helper()
	if err := netns.Available(); err != nil {
		envtest.Missing(t, err)
	}
	o := Options{Seed: *seed, Mode: Mode(*mode), Duration: *duration, Tasks: *tasks, Lease: *lease, Logf: t.Logf, Dir: t.TempDir()}
	if *keep != "" {
		o.Dir = *keep
		if err := os.MkdirAll(o.Dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return o
}

// tell says what was broken, and writes the result down.
func tell(t *testing.T, r *Result) {
	t.Helper()
	for i, v := range r.Violations {
		if i == 20 {
			t.Errorf("and %d more", len(r.Violations)-i)
			break
		}
		t.Error(v)
	}
	if *result != "" {
		if err := r.Write(*result); err != nil {
			t.Error(err)
		}
	}
}

// TestNemesis is a life of a cluster under faults: a short one in which the
// leader is killed, cut off and stopped, a worker crashes, another is stopped and
// a third one is killed and started again; with -duration a long one, by seed.
func TestNemesis(t *testing.T) {
	t.Parallel()
	o := options(t)
	if o.Mode != Everything && o.Mode != CoordinatorsOnly {
		t.Fatalf("-mode %q: want %s or %s", o.Mode, Everything, CoordinatorsOnly)
	}
	if o.Duration == 0 {
		plan := ShortPlan()
		o.Plan, o.Duration, o.Tasks, o.Clients = &plan, 18*time.Second, shortTasks, shortClients
	}
	o.Volley, o.Task = programs(t)
	begin := time.Now()
	r, err := Run(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%v: %+v", time.Since(begin).Round(time.Second), r.Counts)
	t.Logf("calls %v, faults %v, packets %+v", r.Calls, r.Faults, r.Packets)
	t.Logf("serving again after a fault of the leader: %d times, p50 %v, p99 %v, most %v",
		r.Serving.Count, time.Duration(r.Serving.P50), time.Duration(r.Serving.P99), time.Duration(r.Serving.Max))
	t.Logf("an ordinary client: p50 %v, p99 %v, most %v",
		time.Duration(r.Clients.P50), time.Duration(r.Clients.P99), time.Duration(r.Clients.Max))
	tell(t, r)
	if r.Counts.Tasks < o.Tasks || r.Serving.Count == 0 {
		t.Errorf("%d of %d tasks, %d faults of the leader: that is no life", r.Counts.Tasks, o.Tasks, r.Serving.Count)
	}
}
