// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/data/objstore/objstoretest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/output"
)

// storeSite is a site whose worker has a store for output.
func storeSite(t *testing.T, store objstore.Store, every time.Duration) *site {
	t.Helper()
	x := &site{t: t, c: newCoordinator(t), dir: t.TempDir(), led: newLedger(t)}
	x.r = x.c.start(Config{DataDir: x.dir, Capacity: cpus(2), Name: "node", Store: store, OutputStore: "s", storeOutputEvery: every})
	x.s = x.c.welcomed()
	x.s.await("word of its store", func(m *volleyv1.ConnectRequest) bool { return m.GetOutputStore() == "s" })
	return x
}

func openDir(t *testing.T) objstore.Store {
	t.Helper()
	d, err := objstore.OpenDir(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// packsOf are the objects that a worker has left.
func packsOf(t *testing.T, store objstore.Store, x *site) []output.Pack {
	t.Helper()
	packs, err := output.NewArchive(store, "test").Packs(t.Context(), x.r.agent.NodeID())
	if err != nil {
		t.Fatal(err)
	}
	return packs
}

// TestLeavingWorkerStoresOutput: what a worker has run can be read by another when it has left,
// line by line, also when the store does not always answer.
func TestLeavingWorkerStoresOutput(t *testing.T) {
	t.Parallel()
	store := objstoretest.NewFaulty(openDir(t), 3, objstoretest.Faults{Before: 0.3, After: 0.2})
	x := storeSite(t, store, time.Hour)
	node := x.r.agent.NodeID()
	x.run(&volleyv1.JobSpec{Name: "talks", Run: "for i in 1 2 3; do echo $VOLLEY_INDEX line $i; done; echo problem >&2"}, 20)
	x.c.relax()
	x.r.cancel()
	if err := x.r.wait(); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(x.dir); err != nil {
		t.Fatal(err)
	}

	y := storeSite(t, store, time.Hour)
	for i := range uint64(20) {
		want := fmt.Sprintf("%d line 1\n%d line 2\n%d line 3\n", i, i, i)
		for tries := 0; ; tries++ {
			out, problem := y.log(&volleyv1.LogRequest{NodeId: node, Index: i})
			if strings.Contains(problem, "injected") && tries < 50 {
				continue // of the store
			}
			if problem != "" || out != want {
				t.Fatalf("index %d: %q, problem %q", i, out, problem)
			}
			break
		}
	}
	if _, problem := y.log(&volleyv1.LogRequest{NodeId: "of nobody"}); problem == "" {
		t.Error("a node that has left nothing has output")
	}
}

// TestNoticeStoresOutput: with word that the machine goes, output does not wait for its time.
func TestNoticeStoresOutput(t *testing.T) {
	t.Parallel()
	store := openDir(t)
	x := storeSite(t, store, time.Hour)
	x.run(&volleyv1.JobSpec{Name: "talks", Run: "echo hello"}, 1)
	if n := len(packsOf(t, store, x)); n != 0 {
		t.Fatalf("%d objects before the notice", n)
	}
	x.s.send(&volleyv1.ConnectResponse{Preemption: &volleyv1.Preemption{InMs: 100_000}})
	poll(t, "output in the store", func() bool { return len(packsOf(t, store, x)) == 1 })
}

// TestStoredOutputOfForgottenJobs: it goes with that on the machine.
func TestStoredOutputOfForgottenJobs(t *testing.T) {
	t.Parallel()
	store := openDir(t)
	x := storeSite(t, store, 5*time.Millisecond)
	x.run(&volleyv1.JobSpec{Name: "talks", Run: "echo hello"}, 1) // with more, the last might still be on its way
	poll(t, "output in the store", func() bool { return len(packsOf(t, store, x)) > 0 })
	p := x.r.agent.procs
	x.s.send(&volleyv1.ConnectResponse{UnneededJobs: &volleyv1.JobList{Jobs: []uint64{1}}})
	awaitFile(t, filepath.Join(x.dir, "forgotten.json"))
	p.Archiver.RemoveJobs(t.Context(), []uint64{2}) // of which there is none
	if len(packsOf(t, store, x)) == 0 {
		t.Error("output went with another job")
	}
	removed := p.Cleaner.RemoveForgotten(time.Now().Add(time.Hour))
	p.Archiver.RemoveJobs(t.Context(), removed)
	if n := len(packsOf(t, store, x)); len(removed) != 1 || n != 0 {
		t.Errorf("%v removed, %d objects left", removed, n)
	}
}
