// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// multiNodeJob is a job of some nodes with some ranks each.
func multiNodeJob(nodes, per uint32, change ...func(*volleyv1.JobSpec)) *volleyv1.WorkerJob {
	spec := &volleyv1.JobSpec{Command: []string{"true"}, MultiNode: &volleyv1.MultiNode{Nodes: nodes, RanksPerNode: per}}
	for _, f := range change {
		f(spec)
	}
	return &volleyv1.WorkerJob{Job: 1, JobId: "1", Spec: spec, Size: uint64(nodes * per)}
}

// multiNodeGrant gives the nodes of an attempt that has as many as the job.
func multiNodeGrant(lease uint64, job *volleyv1.WorkerJob, numbers ...uint32) *volleyv1.Grant {
	m := job.GetSpec().GetMultiNode()
	per := uint64(max(1, m.GetRanksPerNode()))
	g := &volleyv1.Grant{
		LeaseId: lease, Job: job.GetJob(), Attempt: 1, Parallel: uint32(uint64(len(numbers)) * per),
		Gang: &volleyv1.Gang{Nodes: m.GetNodes(), Numbers: numbers},
	}
	for _, n := range numbers {
		g.Runs = append(g.Runs, uint64(n)*per, per)
	}
	return g
}

// startOf is the start of one lease of a multi-node job of some nodes.
func startOf(lease uint64, nodes int) *volleyv1.GangStart {
	m := &volleyv1.GangStart{LeaseId: lease, MasterAddr: "10.0.0.7", MasterPort: 4711, Secret: []byte("secret")}
	for n := range nodes {
		m.Nodes = append(m.Nodes, &volleyv1.GangNode{Worker: fmt.Sprintf("w%d", n), Addr: fmt.Sprintf("10.0.0.%d", 7+n), LeaseId: lease + uint64(n)})
	}
	return m
}

func (s *fakeSession) awaitReady(lease uint64) *volleyv1.GangReady {
	s.t.Helper()
	var found *volleyv1.GangReady
	poll(s.t, fmt.Sprintf("readiness of lease %d", lease), func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, m := range s.messages { // all that it has said: reports between are for others
			for _, r := range m.GetGangReady() {
				if r.GetLeaseId() == lease {
					found = r
				}
			}
		}
		return found != nil
	})
	return found
}

func TestMultiNodeStartsTogether(t *testing.T) {
	t.Parallel()
	c, g := newCoordinator(t), newGate(t)
	c.start(Config{Executor: g, Capacity: cpus(4)})
	s := c.welcomed()
	job := multiNodeJob(3, 2)
	s.send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{job}, Grants: []*volleyv1.Grant{multiNodeGrant(7, job, 0, 2)}})
	r := s.awaitReady(7)
	if r.GetPort() == 0 || r.GetStarted() != nil {
		t.Errorf("ready: %v", r)
	}
	// Its port stays free until the start.
	if l, err := net.Listen("tcp", fmt.Sprintf(":%d", r.GetPort())); err == nil {
		_ = l.Close()
		t.Errorf("port %d can be taken", r.GetPort())
	}
	if n := len(g.tasks); n != 0 {
		t.Fatalf("%d ranks run before the start", n)
	}
	s.send(&volleyv1.ConnectResponse{GangStarts: []*volleyv1.GangStart{startOf(7, 3), startOf(7, 3)}})
	have := map[uint64]*gated{}
	for range 4 {
		x := g.next()
		have[x.index] = x
	}
	for _, i := range []uint64{0, 1, 4, 5} {
		if have[i] == nil {
			t.Fatalf("rank %d does not run", i)
		}
	}
	l := newLedger(t)
	s.collect(l, true, "starts", func() bool { return size(l.started, 7) == 4 })
	// A repetition of the start does nothing, and later ones find nothing.
	s.send(&volleyv1.ConnectResponse{GangStarts: []*volleyv1.GangStart{startOf(7, 3)}})
	// The rest is stopped because one has failed.
	have[4].result <- Result{Outcome: volleyv1.Outcome_OUTCOME_FAILED, ExitCode: 3}
	s.collect(l, true, "failure", func() bool { return l.finished(7) == 1 })
	s.send(&volleyv1.ConnectResponse{Revokes: []*volleyv1.Revoke{{LeaseId: 7, Kill: true}}, GangStarts: []*volleyv1.GangStart{startOf(7, 3)}})
	s.collect(l, true, "ends", func() bool { return l.finished(7) == 4 })
	if got := l.results[7][0].outcome; got != volleyv1.Outcome_OUTCOME_KILLED {
		t.Errorf("rank 0 ended as %v", got)
	}
	if n := len(g.tasks); n != 0 {
		t.Errorf("%d ranks were started twice", n)
	}
}

func TestMultiNodeRevokedBeforeTheStart(t *testing.T) {
	t.Parallel()
	for _, kill := range []bool{false, true} {
		t.Run(fmt.Sprint(kill), func(t *testing.T) {
			t.Parallel()
			c, g := newCoordinator(t), newGate(t)
			c.start(Config{Executor: g, Capacity: cpus(2)})
			s := c.welcomed()
			job := multiNodeJob(2, 2)
			s.send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{job}, Grants: []*volleyv1.Grant{multiNodeGrant(3, job, 1)}})
			if r := s.awaitReady(3); r.GetPort() != 0 {
				t.Errorf("it keeps the port %d, though the main node is elsewhere", r.GetPort())
			}
			s.send(&volleyv1.ConnectResponse{Revokes: []*volleyv1.Revoke{{LeaseId: 3, Kill: kill}}, GangStarts: []*volleyv1.GangStart{startOf(3, 2)}})
			l := newLedger(t)
			s.collect(l, true, "return", func() bool { return size(l.returned, 3) == 2 })
			if n := l.finished(3); n != 0 {
				t.Errorf("%d ranks have results", n)
			}
			// The room is there for others.
			s.send(&volleyv1.ConnectResponse{
				Jobs:   []*volleyv1.WorkerJob{jobOf(2, 2, nil)},
				Grants: []*volleyv1.Grant{{LeaseId: 4, Job: 2, Attempt: 1, Parallel: 2, Runs: []uint64{0, 2}}},
			})
			for range 2 {
				if x := g.next(); x.lease != 4 {
					t.Errorf("lease %d runs", x.lease)
				}
			}
		})
	}
}

// TestMultiNodeWaitsForRoom: a multi-node job that was granted while its room is not free yet is
// ready when it is.
func TestMultiNodeWaitsForRoom(t *testing.T) {
	t.Parallel()
	c, g := newCoordinator(t), newGate(t)
	c.start(Config{Executor: g, Capacity: cpus(2)})
	s := c.welcomed()
	s.send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{jobOf(2, 1, nil)}, Grants: []*volleyv1.Grant{{LeaseId: 1, Job: 2, Attempt: 1, Parallel: 1, Runs: []uint64{0, 1}}}})
	other := g.next()
	job := multiNodeJob(1, 2)
	s.send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{job}, Grants: []*volleyv1.Grant{multiNodeGrant(2, job, 0)}, Heartbeat: true})
	other.succeed()
	s.awaitReady(2)
	s.send(&volleyv1.ConnectResponse{GangStarts: []*volleyv1.GangStart{startOf(2, 1)}})
	for range 2 {
		g.next().succeed()
	}
	l := newLedger(t)
	s.collect(l, true, "results", func() bool { return l.finished(2) == 2 })
}

// TestMultiNodeOverSessions: what is ready, and what has started, is said again in
// every session.
func TestMultiNodeOverSessions(t *testing.T) {
	t.Parallel()
	c, g := newCoordinator(t), newGate(t)
	c.start(Config{Executor: g, Capacity: cpus(2)})
	s := c.welcomed()
	job := multiNodeJob(2, 2)
	s.send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{job}, Grants: []*volleyv1.Grant{multiNodeGrant(3, job, 0)}})
	before := s.awaitReady(3)
	s.end <- status.Error(codes.Unavailable, "gone")

	s = c.welcomed()
	if diff := cmp.Diff([]uint64{0, 2}, s.hello.GetHeld()[0].GetUnfinished()); diff != "" || len(s.hello.GetHeld()[0].GetRunning()) != 0 {
		t.Errorf("held: %v", s.hello.GetHeld())
	}
	if r := s.awaitReady(3); r.GetPort() != before.GetPort() || r.GetStarted() != nil {
		t.Errorf("ready again: %v, before %v", r, before)
	}
	s.send(&volleyv1.ConnectResponse{GangStarts: []*volleyv1.GangStart{startOf(3, 2)}})
	first, second := g.next(), g.next()
	l := newLedger(t)
	s.collect(l, true, "starts", func() bool { return size(l.started, 3) == 2 })
	s.end <- status.Error(codes.Unavailable, "gone")

	s = c.welcomed()
	if r := s.awaitReady(3).GetStarted(); string(r.GetSecret()) != "secret" || r.GetMasterPort() != 4711 || len(r.GetNodes()) != 0 {
		t.Errorf("started: %v", r)
	}
	s.send(&volleyv1.ConnectResponse{GangStarts: []*volleyv1.GangStart{startOf(3, 2)}})
	first.succeed()
	second.succeed()
	s.collect(l, true, "results", func() bool { return l.finished(3) == 2 })
	if n := len(g.tasks); n != 0 {
		t.Errorf("%d ranks were started twice", n)
	}
}

func TestMultiNodeLeavesWithTheWorker(t *testing.T) {
	t.Parallel()
	c, g := newCoordinator(t), newGate(t)
	r := c.start(Config{Executor: g, Capacity: cpus(2)})
	s := c.welcomed()
	job := multiNodeJob(2, 1)
	s.send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{job}, Grants: []*volleyv1.Grant{multiNodeGrant(3, job, 0)}})
	s.awaitReady(3)
	r.cancel()
	l := newLedger(t)
	s.collect(l, true, "return", func() bool { return size(l.returned, 3) == 1 })
	c.relax()
	if err := r.wait(); err != nil {
		t.Error(err)
	}
}

// TestMultiNodeLeavesWithTheMachine: a rank that waits for the others comes back as not started
// when its machine is about to go.
func TestMultiNodeLeavesWithTheMachine(t *testing.T) {
	t.Parallel()
	c, g := newCoordinator(t), newGate(t)
	c.start(Config{Executor: g, Capacity: cpus(2)})
	s := c.welcomed()
	job := multiNodeJob(2, 1)
	s.send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{job}, Grants: []*volleyv1.Grant{multiNodeGrant(3, job, 0)}})
	s.awaitReady(3)
	s.send(&volleyv1.ConnectResponse{Preemption: &volleyv1.Preemption{InMs: 1000}})
	l := newLedger(t)
	s.collect(l, true, "return", func() bool { return size(l.returned, 3)+size(l.preempt, 3) == 1 })
	if size(l.preempt, 3) > 0 {
		t.Error("a rank that was never started is told as preempted")
	}
}

// environment reads what a rank has written of its own.
func environment(t *testing.T, path string) map[string]string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	env := map[string]string{}
	for line := range strings.Lines(string(b)) {
		if name, value, ok := strings.Cut(strings.TrimSuffix(line, "\n"), "="); ok {
			env[name] = value
		}
	}
	return env
}

func TestMultiNodeEnvironment(t *testing.T) {
	t.Parallel()
	x := newSite(t, 8)
	out := t.TempDir()
	job := multiNodeJob(3, 2, func(s *volleyv1.JobSpec) {
		s.Name, s.Run = "train", `env > `+out+`/$RANK; cat "$VOLLEY_HOSTFILE" > `+out+`/hosts$RANK`
		s.Retry = &volleyv1.Retry{Attempts: 3}
		s.MultiNode.SlurmEnv = true
		s.MultiNode.Groups = []*volleyv1.NodeGroup{
			{First: 0, Count: 3, Env: []*volleyv1.EnvVar{{Name: "GROUP", Value: "first"}}},
			{First: 2, Count: 1, Run: `env > ` + out + `/$RANK`, Env: []*volleyv1.EnvVar{{Name: "GROUP", Value: "last"}}, Resources: &volleyv1.Resources{CpuMilli: 2000}},
		}
	})
	g := multiNodeGrant(9, job, 0, 2)
	g.Attempt = 2
	x.s.send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{job}, Grants: []*volleyv1.Grant{g}})
	x.s.awaitReady(9)
	x.s.send(&volleyv1.ConnectResponse{GangStarts: []*volleyv1.GangStart{startOf(9, 3)}})
	x.s.collect(x.led, true, "results", func() bool { return x.led.finished(9) == 4 })
	for i, r := range x.led.results[9] {
		if r.outcome != volleyv1.Outcome_OUTCOME_UNSPECIFIED {
			t.Fatalf("rank %d: %+v", i, r)
		}
	}
	last := environment(t, filepath.Join(out, "5"))
	for name, want := range map[string]string{
		"VOLLEY_RANK": "5", "VOLLEY_NODE_RANK": "2", "VOLLEY_LOCAL_RANK": "1", "VOLLEY_NODES": "3", "VOLLEY_SIZE": "6",
		"MASTER_ADDR": "10.0.0.7", "MASTER_PORT": "4711", "RANK": "5", "WORLD_SIZE": "6", "LOCAL_RANK": "1", "LOCAL_WORLD_SIZE": "2",
		"NODE_RANK": "2", "GROUP_RANK": "2", "TORCHELASTIC_RESTART_COUNT": "1", "TORCHELASTIC_MAX_RESTARTS": "2",
		"AWS_BATCH_JOB_ID": "1#5", "AWS_BATCH_JOB_NODE_INDEX": "2", "AWS_BATCH_JOB_MAIN_NODE_INDEX": "0", "AWS_BATCH_JOB_NUM_NODES": "3",
		"AWS_BATCH_JOB_MAIN_NODE_PRIVATE_IPV4_ADDRESS": "10.0.0.7",
		"SLURM_JOB_ID": "1", "SLURM_PROCID": "5", "SLURM_NTASKS": "6", "SLURM_NODEID": "2", "SLURM_LOCALID": "1", "SLURM_NNODES": "3",
		"SLURM_JOB_NODELIST": "job1-node[0-2]", "SLURM_TASKS_PER_NODE": "2(x3)", "SLURMD_NODENAME": "job1-node2", "GROUP": "last",
	} {
		if got := last[name]; got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
	first := environment(t, filepath.Join(out, "0"))
	if v, there := first["AWS_BATCH_JOB_MAIN_NODE_PRIVATE_IPV4_ADDRESS"]; there {
		t.Errorf("the main node is told its address, %q", v)
	}
	if got := first["GROUP"]; got != "first" {
		t.Errorf("GROUP is %q on node 0", got)
	}
	hosts, err := os.ReadFile(filepath.Join(out, "hosts0"))
	if want := "job1-node0 slots=2\njob1-node1 slots=2\njob1-node2 slots=4\n"; err != nil || string(hosts) != want {
		t.Errorf("hosts: %q %v, want %q", hosts, err, want)
	}
	if dirs := x.workDirs(); len(dirs) != 0 {
		t.Errorf("work directories are left: %v", dirs)
	}
}

// TestHostOnly: the holder ends when it is told to, and well.
func TestHostOnly(t *testing.T) {
	t.Parallel()
	x := newSite(t, 4)
	job := multiNodeJob(2, 1, func(s *volleyv1.JobSpec) {
		s.Run = "exit 3"
		s.MultiNode.Groups = []*volleyv1.NodeGroup{{First: 1, Count: 1, HostOnly: true}}
	})
	x.s.send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{job}, Grants: []*volleyv1.Grant{multiNodeGrant(2, job, 1)}})
	x.s.awaitReady(2)
	x.s.send(&volleyv1.ConnectResponse{GangStarts: []*volleyv1.GangStart{startOf(2, 2)}})
	x.s.collect(x.led, true, "start", func() bool { return size(x.led.started, 2) == 1 })
	x.s.send(&volleyv1.ConnectResponse{Revokes: []*volleyv1.Revoke{{LeaseId: 2, Kill: true}}})
	x.s.collect(x.led, true, "end", func() bool { return x.led.finished(2) == 1 })
	if r := x.led.results[2][1]; r.outcome != volleyv1.Outcome_OUTCOME_KILLED {
		t.Errorf("the holder ended as %+v", r)
	}
}
