// SPDX-License-Identifier: Apache-2.0

package bench

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/test/turntest"
)

var taskUser = flag.String("task-user", "none", "that of the worker of separate jobs; as root, auto gives them a sandbox")

// jobsTurn is for how long one server has the machine.
const jobsTurn = 500 * time.Millisecond

// jobMix says among how many queues, users and taskSizes each job's are drawn.
type jobMix struct{ queues, users, sizes uint64 }

func (m jobMix) String() string {
	return fmt.Sprintf("queues=%d/users=%d/sizes=%d", m.queues, m.users, m.sizes)
}

// taskSizes begins with that of the array's tasks.
var taskSizes = []*volleyv1.Resources{{CpuMilli: 1000}, {CpuMilli: 500}, {CpuMilli: 250}}

// jobServer is a coordinator and a worker, as processes that are stopped between their turns, and clients of them.
// Nothing runs before the first turn.
type jobServer struct {
	b         *testing.B
	mix       jobMix
	dir       string
	processes []*exec.Cmd
	admin     *client.Client
	users     []*client.Client
	// submitted and ended count tasks, and took is the sum of the turns.
	submitted, ended uint64
	took             time.Duration
	// drained are the nodes that the first turn resumes.
	drained []*volleyv1.Node
}

func startJobServer(b *testing.B, mix jobMix) *jobServer {
	b.Helper()
	s := &jobServer{b: b, mix: mix, dir: b.TempDir()}
	s.check(os.Chmod(filepath.Dir(s.dir), 0o755)) // a worker of root runs tasks as other users
	free, err := new(net.ListenConfig).Listen(b.Context(), "tcp", "127.0.0.1:0")
	s.check(err)
	addr := free.Addr().String()
	s.check(free.Close())
	s.check(s.newCommand("coordinator", "init", "--data", "coordinator", "--advertise", addr).Run())
	s.startProcess("coordinator", "--data", "coordinator", "--listen", addr)
	s.admin = s.connectAs(addr, pki.Admin, "operator")
	for n := range mix.users {
		s.users = append(s.users, s.connectAs(addr, pki.Submitter, fmt.Sprint("user", n)))
	}
	for n := range mix.queues {
		_, err := s.admin.PutQueue(b.Context(), &volleyv1.Queue{Name: fmt.Sprint("queue", n)})
		s.check(err)
	}
	token, err := s.admin.CreateToken(b.Context(), &volleyv1.CreateTokenRequest{Role: "worker"})
	s.check(err)
	s.startProcess("worker", "--data", "worker", "--join", addr, "--token", token.GetSecret(), "--notices", "none",
		"--cpus", strconv.Itoa(runtime.NumCPU()), "--task-user", *taskUser)
	s.drainWorker()
	return s
}

func (s *jobServer) newCommand(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(s.b.Context(), volley(s.b), args...)
	cmd.Dir, cmd.Env = s.dir, append(os.Environ(), "XDG_CONFIG_HOME="+s.dir)
	return cmd
}

func (s *jobServer) startProcess(args ...string) {
	cmd := s.newCommand(append(args, "--gossip", "off", "--http", "off")...)
	s.check(cmd.Start())
	s.processes = append(s.processes, cmd)
}

func (s *jobServer) connectAs(addr string, role pki.Role, name string) *client.Client {
	ca, err := pki.LoadCA(filepath.Join(s.dir, "coordinator", "identity"))
	s.check(err)
	identity := filepath.Join(s.dir, name)
	_, err = ca.Issue(identity, pki.Identity{Role: role, Name: name}, 0)
	s.check(err)
	c, err := client.Dial(s.b.Context(), client.Options{Addr: addr, Identity: identity, DialFor: time.Minute})
	s.check(err)
	return c
}

func (s *jobServer) signalAll(sig syscall.Signal) {
	for _, cmd := range s.processes {
		turntest.SignalTree(cmd.Process, sig)
	}
}

func (s *jobServer) check(err error) {
	s.b.Helper()
	if err != nil {
		s.b.Fatal(err)
	}
}

// drainWorker waits for the worker to join, and keeps work from it.
func (s *jobServer) drainWorker() {
	for len(s.drained) == 0 {
		var err error
		s.drained, err = s.admin.Nodes(s.b.Context())
		s.check(err)
	}
	for _, node := range s.drained {
		_, err := s.admin.Drain(s.b.Context(), &volleyv1.DrainNodeRequest{Node: node.GetId()})
		s.check(err)
	}
}

func (s *jobServer) submitArray(size uint64) {
	spec := &volleyv1.JobSpec{
		Name: "array", Command: []string{"/bin/true", "{index}"}, Resources: taskSizes[0], Space: &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: size}},
	}
	_, err := s.admin.Submit(s.b.Context(), client.Submission{Spec: spec})
	s.check(err)
	s.submitted += size
}

// submitJobs submits so many jobs, 64 at once.
func (s *jobServer) submitJobs(count uint64) {
	var next atomic.Uint64
	group, ctx := errgroup.WithContext(s.b.Context())
	for range min(count, 64) {
		group.Go(func() error {
			for n := next.Add(1); n <= count; n = next.Add(1) {
				number := s.submitted + n
				draw := rand.New(rand.NewPCG(number, 1)).Uint64N
				spec := &volleyv1.JobSpec{
					Name: fmt.Sprint("job-", number%1000), Command: []string{"/bin/true", strconv.FormatUint(number, 10)},
					Queue: fmt.Sprint("queue", draw(s.mix.queues)), Resources: taskSizes[draw(s.mix.sizes)],
				}
				if _, err := s.users[draw(s.mix.users)].Submit(ctx, client.Submission{Spec: spec}); err != nil {
					return err
				}
			}
			return nil
		})
	}
	s.check(group.Wait())
	s.submitted += count
}

// runTurn lets the server run for a turn, or until so many tasks have ended, and keeps so many jobs waiting.
func (s *jobServer) runTurn(waiting, until uint64) {
	s.signalAll(syscall.SIGCONT)
	begin := time.Now()
	for _, node := range s.drained {
		_, err := s.admin.Resume(s.b.Context(), node.GetId())
		s.check(err)
	}
	s.drained = nil
	interval := jobsTurn / 10
	if waiting == 0 && s.timeFor(until-s.ended) > 2*jobsTurn {
		interval = jobsTurn // asking for many queues costs CPU time too
	}
	poll := time.NewTicker(interval)
	defer poll.Stop()
	for time.Since(begin) < jobsTurn && s.ended < until {
		<-poll.C
		queues, err := s.admin.Queues(s.b.Context())
		s.check(err)
		var runnable, running uint64
		for _, q := range queues {
			runnable, running = runnable+q.GetRunnable(), running+q.GetRunning()
		}
		if s.ended = s.submitted - runnable - running; runnable < waiting {
			s.submitJobs(waiting - runnable)
		}
	}
	s.took += time.Since(begin)
	s.signalAll(syscall.SIGSTOP)
}

// timeFor is how long so many tasks take at the rate so far.
func (s *jobServer) timeFor(tasks uint64) time.Duration {
	return time.Duration(float64(s.took) * float64(tasks) / float64(max(s.ended, 1)))
}

// stop fails the benchmark if a job has failed.
func (s *jobServer) stop() {
	s.signalAll(syscall.SIGCONT)
	for job, err := range s.admin.List(s.b.Context(), &volleyv1.ListJobsRequest{States: []volleyv1.JobState{volleyv1.JobState_JOB_STATE_FAILED}}) {
		s.check(err)
		s.b.Fatalf("job %s has failed: %s", job.GetId(), job.GetStatusReason())
	}
	for _, c := range append(s.users, s.admin) {
		s.check(c.Close())
	}
	for _, cmd := range slices.Backward(s.processes) {
		_ = cmd.Process.Signal(os.Interrupt)
		_ = cmd.Wait() // its status is that of the signal
	}
}
