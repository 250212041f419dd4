// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/image/imagespec"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// multiNode submits a job of so many nodes, which are granted at once if there are as
// many workers.
func (r *rig) multiNode(nodes uint32, hold time.Duration) uint64 {
	r.t.Helper()
	a := r.do(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: uint64(nodes), Spec: &volleyv1.JobSpec{
		Name: "g", Command: []string{"train"}, MultiNode: &volleyv1.MultiNode{Nodes: nodes, HoldMs: hold.Milliseconds()},
	}}}})
	r.commit()
	if a.err != nil {
		r.t.Fatal(a.err)
	}
	return a.result.Job
}

func (r *rig) phase(job uint64) state.MultiNodePhase {
	return r.core.State().Job(job).MultiNode().Phase
}

// tell reports about all that a worker has.
func (r *rig) tell(node string, about func(*state.Lease) *volleyv1.LeaseReport) {
	r.t.Helper()
	st := r.core.State()
	w := st.WorkerByNode(node)
	report := &volleyv1.Report{Seq: uint64(r.now.UnixNano())}
	for _, id := range w.Leases() {
		report.Leases = append(report.Leases, about(st.Lease(id)))
	}
	a := r.do(&journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: &journalv1.WorkerReport{
		NodeId: node, Epoch: w.Epoch, Session: w.Session, Report: report,
	}}})
	r.commit()
	if a.err != nil {
		r.t.Fatal(a.err)
	}
}

func started(l *state.Lease) *volleyv1.LeaseReport {
	return &volleyv1.LeaseReport{LeaseId: l.ID, Started: l.Unstarted(1 << 20).AppendPacked(nil)}
}

func returned(l *state.Lease) *volleyv1.LeaseReport {
	return &volleyv1.LeaseReport{LeaseId: l.ID, Returned: l.Unstarted(1 << 20).AppendPacked(nil)}
}

// heldFor lets time pass until the multi-node job is held no more.
func (r *rig) heldFor(job uint64, limit time.Duration, nodes ...string) time.Duration {
	r.t.Helper()
	from := r.now
	for r.phase(job) == state.MultiNodeHeld {
		if r.run(fullPlanInterval); r.now.Sub(from) > limit {
			r.t.Fatalf("job %d is held after %s", job, limit)
		}
		r.beat(nodes...)
	}
	return r.now.Sub(from)
}

// TestMultiNodeHold: workers that wait for one that never gets ready are given back, the
// reason names it, and what it does twice makes it the last choice for a while.
func TestMultiNodeHold(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{})
	r.join(2)
	job := r.multiNode(2, 0)
	for attempt := 1; attempt <= maxMisses; attempt++ {
		if r.phase(job) != state.MultiNodeHeld {
			t.Fatalf("attempt %d: phase %d", attempt, r.phase(job))
		}
		leases := r.core.State().Job(job).Leases()
		r.core.MultiNodeReady(leases[0]) // n1
		between(t, "released", r.heldFor(job, time.Minute, "n1", "n2"), 30*time.Second, 31*time.Second)
		status, why, _, _ := r.core.State().Job(job).MultiNode().LastEnd()
		if want := "not ready within 30s: n2"; !strings.HasPrefix(status, "Not all ranks were ready") || why != want {
			t.Errorf("released because of %q, %q, want %q", status, why, want)
		}
		r.tell("n1", returned)
		r.tell("n2", returned)
	}
	// Two have room for one node now: it is not n2, which is tried again later.
	r.do(cancel(job))
	r.tell("n1", returned)
	r.tell("n2", returned)
	on := func() string {
		r.t.Helper()
		j := r.multiNode(1, 0)
		l := r.core.State().Job(j).Leases()
		if len(l) == 0 {
			t.Fatalf("job %d is in phase %d", j, r.phase(j))
		}
		w := r.core.State().Worker(r.core.State().Lease(l[0]).Worker).Name()
		r.tell(w, func(l *state.Lease) *volleyv1.LeaseReport {
			return &volleyv1.LeaseReport{LeaseId: l.ID, Finished: l.Unstarted(1).AppendPacked(nil)}
		})
		return w
	}
	first := on()
	if first != "n1" {
		t.Errorf("a multi-node job is on %s, which was late twice", first)
	}
	r.do(&journalv1.Entry{Op: &journalv1.Entry_NodeDrain{NodeDrain: &journalv1.NodeDrain{NodeId: "n1"}}})
	r.commit()
	if w := on(); w != "n2" {
		t.Errorf("a multi-node job is on %s, and n2 is the only one", w)
	}
}

// TestMultiNodeHoldIsTheJobs: a job says how long; what has started is not released; and
// time in which the coordinator did not run does not count.
func TestMultiNodeHoldIsTheJobs(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{})
	r.join(2)
	job := r.multiNode(2, 5*time.Second)
	r.tell("n1", started)
	between(t, "released", r.heldFor(job, time.Minute, "n1", "n2"), 5*time.Second, 6*time.Second)
	if _, why, _, _ := r.core.State().Job(job).MultiNode().LastEnd(); why != "not ready within 5s: n2" {
		t.Errorf("released because of %q", why)
	}
	r.tell("n1", func(l *state.Lease) *volleyv1.LeaseReport {
		return &volleyv1.LeaseReport{LeaseId: l.ID, Finished: []uint64{0, 1}, Outcome: []uint32{uint32(volleyv1.Outcome_OUTCOME_KILLED)}}
	})
	r.tell("n2", returned)
	if r.phase(job) != state.MultiNodeHeld {
		t.Fatalf("phase %d, want a second attempt", r.phase(job))
	}
	// Stopped for a minute, as with the machine.
	r.run(time.Second)
	r.now = r.now.Add(time.Minute)
	r.run(time.Second)
	if r.phase(job) != state.MultiNodeHeld {
		t.Fatalf("phase %d after the coordinator has stood still", r.phase(job))
	}
	r.tell("n1", started)
	r.tell("n2", started)
	r.run(time.Minute)
	if r.phase(job) != state.MultiNodeRunning {
		t.Fatalf("phase %d, want it to run", r.phase(job))
	}
	if len(r.core.holds.byJob) > 0 {
		t.Errorf("%d holds are remembered", len(r.core.holds.byJob))
	}
}

// TestMultiNodeHoldAndLeaders: the next leader goes on counting, from the last that was
// noted, and the next attempt has all of its time.
func TestMultiNodeHoldAndLeaders(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{})
	r.join(2)
	job := r.multiNode(2, 0)
	for range 2 {
		from := r.now
		for range 3 {
			for range 8 {
				r.run(time.Second)
				r.beat("n1", "n2")
			}
			r.mem.Crash(0, 0)
			r.open()
			r.commit()
		}
		if r.phase(job) != state.MultiNodeHeld {
			t.Fatalf("phase %d after %s", r.phase(job), r.now.Sub(from))
		}
		r.heldFor(job, 2*time.Minute, "n1", "n2")
		// Of each of three leaders up to 5 s were not noted.
		between(t, "released", r.now.Sub(from), 30*time.Second, 46*time.Second)
		r.tell("n1", returned)
		r.tell("n2", returned)
	}
}

// TestHoldBeginsAfterTheImage: only the job's own image counts, on one of its own workers.
func TestHoldBeginsAfterTheImage(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{})
	h := hello("n1")
	h.GetWorkerHello().Hello.Platform, h.GetWorkerHello().Hello.Images = "linux/amd64", &volleyv1.ImageSupport{}
	r.do(h)
	digest := imagespec.FormatDigest(make([]byte, 32))
	variant := &volleyv1.ImageVariant{Platform: "linux/amd64", Layers: []*volleyv1.ImageLayer{{Digest: digest}}}
	a := r.do(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 1, Spec: &volleyv1.JobSpec{
		Name: "g", Command: []string{"train"}, MultiNode: &volleyv1.MultiNode{Nodes: 1},
		Container: &volleyv1.Container{Image: &volleyv1.Image{Name: "app", Digest: digest, Variants: []*volleyv1.ImageVariant{variant}}},
	}}}})
	if r.commit(); a.err != nil {
		t.Fatal(a.err)
	}
	job, id := a.result.Job, imagespec.ID(variant)
	pass := func(seconds int, getting map[uint32][]string) {
		for range seconds {
			r.core.GettingImages(getting)
			r.run(time.Second)
			r.beat("n1")
		}
	}
	pass(100, map[uint32][]string{1: {"other", id}})
	pass(20, map[uint32][]string{1: {"other"}, 2: {id}})
	between(t, "released", r.heldFor(job, time.Minute, "n1"), 8*time.Second, 11*time.Second)
}

func TestFullDiskEndsAHold(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{})
	r.join(2)
	job := r.multiNode(2, 0)
	r.core.State().WorkerByNode("n2").SetFullDisk(true)
	r.heldFor(job, time.Minute, "n1", "n2")
	if _, why, _, _ := r.core.State().Job(job).MultiNode().LastEnd(); why != "node n2 has a full disk" {
		t.Errorf("released because of %q", why)
	}
}
