// SPDX-License-Identifier: Apache-2.0

package bench

import (
	"bufio"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/volley-batch/volley/client"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/test/turntest"
)

var separateJobs = flag.Uint64("separate-jobs", 20_000, "how many jobs BenchmarkSeparateJobs runs in each way, at least 100")

// jobsTurn is for how long one server has the machine.
const jobsTurn = 500 * time.Millisecond

// BenchmarkSeparateJobs compares jobs of one `/bin/true` each with one array of them. Each way has a `volley dev`
// of its own, and they take turns (see package turntest). The jobs are submitted in three ways: all before the clock
// starts, or as they start, so that 1,000 or as many as run in all wait all the time. In the last two, the time
// includes a submit for each job, on the same CPUs.
func BenchmarkSeparateJobs(b *testing.B) {
	jobs := *separateJobs
	if testing.Short() {
		jobs = 100
	}
	b.Run(fmt.Sprintf("jobs=%d", jobs), func(b *testing.B) {
		bin, few := volley(b), min(1000, jobs/2)
		ways := []struct {
			name           string
			first, waiting uint64
		}{
			{"submitted-first", jobs, 0},
			{fmt.Sprintf("%d-waiting", few), few, few},
			{fmt.Sprintf("%d-waiting", jobs), jobs, jobs},
		}
		// The time that the array has needed for as many tasks, and that of the jobs; for each way and round.
		ofArray, ofJobs := make([][]time.Duration, len(ways)), make([][]time.Duration, len(ways))
		for b.Loop() {
			array := startJobServer(b, bin)
			array.queueUp(func() { array.submitArray(10 * jobs) }) // it must outlast the others
			servers := make([]*jobServer, len(ways))
			for i, way := range ways {
				servers[i] = startJobServer(b, bin)
				servers[i].queueUp(func() { servers[i].submitJobs(way.first) })
			}
			for left := len(ways); left > 0; {
				array.runTurn(0, array.submitted)
				for i, s := range servers {
					if s.ended >= jobs {
						continue
					}
					if s.runTurn(ways[i].waiting, jobs); s.ended >= jobs {
						left--
						ofArray[i], ofJobs[i] = append(ofArray[i], array.timeFor(jobs)), append(ofJobs[i], s.timeFor(jobs))
						b.Logf("%s: %v, the array %v", ways[i].name, s.timeFor(jobs), array.timeFor(jobs))
					}
				}
			}
			for _, s := range append(servers, array) {
				s.stop()
			}
		}
		for i, way := range ways {
			b.ReportMetric(medianRatio(ofArray[i], ofJobs[i]), way.name+"/array")
		}
		b.ReportMetric(float64(jobs)/median(ofArray[0]).Seconds(), "array-tasks/s")
	})
}

// jobServer is a `volley dev` that is stopped between its turns, and a client of it.
type jobServer struct {
	b      *testing.B
	dev    *exec.Cmd
	client *client.Client
	// submitted and ended count tasks, and took is the sum of the turns.
	submitted, ended uint64
	took             time.Duration
	// drained are the nodes that the first turn resumes.
	drained []*volleyv1.Node
}

func startJobServer(b *testing.B, bin string) *jobServer {
	b.Helper()
	dir := b.TempDir()
	s := &jobServer{b: b, dev: exec.CommandContext(b.Context(), bin, "dev", "--listen", "127.0.0.1:0", "-j", strconv.Itoa(runtime.NumCPU()))}
	s.dev.Dir, s.dev.Env = dir, append(os.Environ(), "XDG_CONFIG_HOME="+dir)
	out, err := s.dev.StdoutPipe()
	s.check(err)
	s.check(s.dev.Start())
	_, err = bufio.NewReader(out).ReadString('\n') // it serves
	s.check(err)
	// The file of the token is named after the address.
	tokens, err := filepath.Glob(filepath.Join(dir, "volley", "credentials", "*"))
	if err != nil || len(tokens) != 1 {
		b.Fatalf("volley dev has stored the tokens %q: %v", tokens, err)
	}
	b.Setenv("XDG_CONFIG_HOME", dir)
	s.client, err = client.Dial(b.Context(), client.Options{Addr: filepath.Base(tokens[0])})
	s.check(err)
	return s
}

func (s *jobServer) check(err error) {
	s.b.Helper()
	if err != nil {
		s.b.Fatal(err)
	}
}

// queueUp submits the work that waits at first, without running any of it.
func (s *jobServer) queueUp(submit func()) {
	for len(s.drained) == 0 {
		var err error
		s.drained, err = s.client.Nodes(s.b.Context())
		s.check(err)
	}
	for _, node := range s.drained {
		_, err := s.client.Drain(s.b.Context(), &volleyv1.DrainNodeRequest{Node: node.GetId()})
		s.check(err)
	}
	submit()
	turntest.SignalTree(s.dev.Process, syscall.SIGSTOP)
}

func (s *jobServer) submitArray(size uint64) {
	spec := &volleyv1.JobSpec{
		Name: "array", Command: []string{"/bin/true", "{index}"}, SubmitDir: s.dev.Dir, Space: &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: size}},
	}
	_, err := s.client.Submit(s.b.Context(), client.Submission{Spec: spec})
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
				number := strconv.FormatUint(s.submitted+n, 10)
				spec := &volleyv1.JobSpec{Name: "job-" + number, Command: []string{"/bin/true", number}, SubmitDir: s.dev.Dir}
				if _, err := s.client.Submit(ctx, client.Submission{Spec: spec}); err != nil {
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
	turntest.SignalTree(s.dev.Process, syscall.SIGCONT)
	begin := time.Now()
	for _, node := range s.drained {
		_, err := s.client.Resume(s.b.Context(), node.GetId())
		s.check(err)
	}
	s.drained = nil
	poll := time.NewTicker(50 * time.Millisecond)
	defer poll.Stop()
	for time.Since(begin) < jobsTurn && s.ended < until {
		<-poll.C
		queues, err := s.client.Queues(s.b.Context())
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
	turntest.SignalTree(s.dev.Process, syscall.SIGSTOP)
}

// timeFor is how long so many tasks take at the rate so far.
func (s *jobServer) timeFor(tasks uint64) time.Duration {
	return time.Duration(float64(s.took) * float64(tasks) / float64(max(s.ended, 1)))
}

// stop fails the benchmark if a job has failed.
func (s *jobServer) stop() {
	turntest.SignalTree(s.dev.Process, syscall.SIGCONT)
	for job, err := range s.client.List(s.b.Context(), &volleyv1.ListJobsRequest{States: []volleyv1.JobState{volleyv1.JobState_JOB_STATE_FAILED}}) {
		s.check(err)
		s.b.Fatalf("job %s has failed: %s", job.GetId(), job.GetStatusReason())
	}
	s.check(s.client.Close())
	_ = s.dev.Process.Signal(os.Interrupt)
	_ = s.dev.Wait() // its status is that of the signal
}
