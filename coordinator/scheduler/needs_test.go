// SPDX-License-Identifier: Apache-2.0

package scheduler

import (
	"fmt"
	"testing"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const minute = 60_000

// brief is node with an end in so many minutes.
func (c *cluster) brief(name string, cpu, left int64) {
	c.tb.Helper()
	c.node(name, cpu)
	c.must(&journalv1.Entry{Op: &journalv1.Entry_WorkerMachine{WorkerMachine: &journalv1.WorkerMachine{
		NodeId: name, Epoch: 1, Session: c.st.WorkerByNode(name).Session, Machine: &volleyv1.Machine{LeftMs: left*minute + 1},
	}}})
}

// TestBriefWorker: a worker that ends soon gets what it can finish, and what goes on
// elsewhere; what it cannot finish holds up nobody there.
func TestBriefWorker(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.brief("a", 4, 12)
	c.job(1, estimated(cpus2(1), 30*minute))
	c.job(1, estimated(cpus2(1), 12*minute))
	c.job(1, estimated(&volleyv1.JobSpec{Checkpoint: &volleyv1.Checkpoint{}}, 30*minute))
	c.job(1, cpus2(1))
	c.job(1, estimated(cpus2(2), 13*minute)) // of another class
	c.job(1, estimated(cpus2(1), 1*minute))
	c.want(false,
		"a: job 2 attempt 1 lease 1 parallel 1 [0 1]",
		"a: job 3 attempt 1 lease 2 parallel 1 [0 1]",
		"a: job 4 attempt 1 lease 3 parallel 1 [0 1]",
		"a: job 6 attempt 1 lease 4 parallel 1 [0 1]",
	)
	c.want(true)
	c.node("c", 3)
	c.want(false,
		"c: job 1 attempt 1 lease 5 parallel 1 [0 1]",
		"c: job 5 attempt 1 lease 6 parallel 1 [0 1]",
	)
}

// TestBriefWorkerStays: a notice that is taken back, or time that has passed, counts at
// once.
func TestBriefWorkerStays(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.brief("a", 1, 40)
	c.must(&journalv1.Entry{TimeMs: 11 * minute, Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: 1, Spec: estimated(&volleyv1.JobSpec{Name: "j"}, 30*minute)}}})
	c.want(false)
	c.want(true)
	c.must(&journalv1.Entry{Op: &journalv1.Entry_WorkerMachine{WorkerMachine: &journalv1.WorkerMachine{
		NodeId: "a", Epoch: 1, Session: 1, Machine: &volleyv1.Machine{},
	}}})
	c.want(false, "a: job 1 attempt 1 lease 1 parallel 1 [0 1]")
}

// TestBriefWorkerAndMultiNode: all ranks end on time, or the multi-node job waits, and keeps no worker
// from others that it could not use.
func TestBriefWorkerAndMultiNode(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	c.node("a", 2)
	c.brief("b", 2, 12)
	c.multiNode(2, 1, estimated(cpus2(2), 30*minute))
	c.job(1, estimated(cpus2(2), 5*minute))
	c.want(false, "a: job 2 attempt 1 lease 1 parallel 1 [0 1]")
	c.multiNode(2, 1, estimated(cpus2(1), 5*minute))
	c.finish("a", 1, 0, 1, 1)
	c.want(true, "multinode 3 attempt 1: a:[0], b:[1]")
}

// TestBriefWorkersLookOnce: where all jobs are too long for all workers, only the first
// worker has them looked at, and a short job behind them is found.
func TestBriefWorkersLookOnce(t *testing.T) {
	t.Parallel()
	c := newCluster(t, Options{})
	const workers = 100
	for i := range int64(workers) {
		c.brief(fmt.Sprint("w", i), 1, i+1)
	}
	for range 1000 {
		c.job(1, estimated(cpus2(1), 200*minute))
	}
	r := round{p: c.p, s: c.st, reserved: &c.p.reservations, maxJobID: 1 << 60}
	class := c.st.Classes()[0]
	looked := 0
	for _, w := range c.st.Workers() {
		if !r.outlivesWorker(class, w) {
			looked++
		}
		r.grantOn(class, w)
	}
	if looked != 1 {
		t.Errorf("for %d workers all jobs were looked at, want 1", looked)
	}
	c.want(true)
	c.job(1, estimated(cpus2(1), minute))
	if got := c.plan(true); len(got) != 1 {
		t.Errorf("decided %v, want one grant: the short job is behind many long ones", got)
	}
}
