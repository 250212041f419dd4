// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/volley-batch/volley/client"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestStorm has eight programs submit a million tasks in hundreds of arrays, read
// what they have submitted and end it again, while a worker takes what it gets of
// it. No call fails, everything has ended afterwards, nothing runs, and the
// coordinator's memory does not follow the number of tasks.
func TestStorm(t *testing.T) {
	t.Parallel()
	const programs = 8
	jobs, size := sized(200, 1000), sized[uint64](5000, 1000)
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	c := newCluster(t)
	c.startCoordinator()
	cl := c.client(ctx)
	c.startWorker("w1", "--cpus", "8")
	before := c.memory()

	var mu sync.Mutex
	var took []time.Duration
	timed := func(what string, call func() error) bool {
		begin := time.Now()
		err := call()
		d := time.Since(begin)
		mu.Lock()
		defer mu.Unlock()
		took = append(took, d)
		if err != nil {
			t.Errorf("%s: %v", what, err)
		}
		return err == nil
	}
	var wg sync.WaitGroup
	for p := range programs {
		wg.Go(func() {
			for n := range jobs / programs {
				id := ""
				ok := timed("submit", func() error {
					r, err := cl.Submit(ctx, client.Submission{Key: fmt.Sprint("storm", p, "-", n), Spec: &volleyv1.JobSpec{
						Name: "storm", Run: "sleep 600", Space: &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: size}}, Resources: &volleyv1.Resources{CpuMilli: 1000},
					}})
					id = r.GetJobId()
					return err
				}) && timed("get", func() error {
					_, err := cl.Describe(ctx, false, id)
					return err
				}) && timed("terminate", func() error { return cl.Terminate(ctx, id, "") })
				if !ok {
					return
				}
			}
		})
	}
	begin := time.Now()
	wg.Wait()
	if t.Failed() {
		return
	}
	after, wall := c.memory(), time.Since(begin)
	slices.Sort(took)
	t.Logf("%d tasks in %s: %d calls, p50 %s, p99 %s, at most %s; memory of the coordinator %d MiB, then %d MiB",
		uint64(jobs)*size, wall.Round(time.Millisecond), len(took), took[len(took)/2].Round(time.Microsecond), took[len(took)*99/100].Round(time.Microsecond),
		took[len(took)-1].Round(time.Microsecond), before>>20, after>>20)
	// Records of a million tasks would be 28 MB, and a list of them many times that.
	if runtime.GOOS == "linux" && after > before+128<<20 {
		t.Errorf("the coordinator has grown from %d MiB to %d MiB", before>>20, after>>20)
	}
	ended := 0
	for j, err := range cl.List(ctx, &volleyv1.ListJobsRequest{PageSize: 1000}) {
		if err != nil {
			t.Fatal(err)
		}
		if !terminal(j) {
			j = c.waitFor(ctx, j.GetId(), terminal)
		}
		if n := j.GetCounts(); n.GetFailed() != size || !j.GetCancelled() {
			t.Errorf("job %s: %v", j.GetId(), j)
		}
		ended++
	}
	if ended != jobs {
		t.Errorf("%d jobs are listed, want %d", ended, jobs)
	}
}

// memory is what the coordinator's process has in memory; 0 where that cannot be
// read.
func (c *cluster) memory() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", c.coordinator.cmd.Process.Pid))
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(b)) {
		if f := strings.Fields(line); len(f) == 3 && f[0] == "VmRSS:" {
			kib, err := strconv.ParseInt(f[1], 10, 64)
			if err != nil {
				c.t.Fatal(err)
			}
			return kib << 10
		}
	}
	c.t.Fatalf("no VmRSS in %s", b)
	return 0
}
