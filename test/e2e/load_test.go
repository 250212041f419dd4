// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/volley-batch/volley/client"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// load submits small jobs, one after the other, whatever happens to the cluster,
// and remembers which were acknowledged. Each of its tasks writes a line.
type load struct {
	t    *testing.T
	cl   *client.Client
	file string
	// between is the pause after each job.
	between time.Duration

	stop  context.CancelFunc
	done  sync.WaitGroup
	acked atomic.Int64

	mu      sync.Mutex
	jobs    []string
	refused []error
}

const loadTasks = 3 // of each job

func newLoad(ctx context.Context, t *testing.T, cl *client.Client, file string, between time.Duration) *load {
	l := &load{t: t, cl: cl, file: file, between: between}
	ctx, l.stop = context.WithCancel(ctx)
	l.done.Go(func() { l.run(ctx) })
	t.Cleanup(l.end)
	return l
}

func (l *load) end() {
	l.stop()
	l.done.Wait()
}

func (l *load) run(ctx context.Context) {
	for n := 0; ctx.Err() == nil; n++ {
		key := fmt.Sprint("load-", n) // a repeated submit is the same job
		for ctx.Err() == nil {
			r, err := l.cl.Submit(ctx, client.Submission{Key: key, Spec: &volleyv1.JobSpec{
				Name: "load", Command: []string{"sh", "-c", fmt.Sprintf("echo %s-$VOLLEY_INDEX $VOLLEY_NODE >> %s", key, l.file)},
				Resources: &volleyv1.Resources{CpuMilli: 250},
				Space:     &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: loadTasks}},
			}})
			l.mu.Lock()
			if err == nil {
				l.jobs = append(l.jobs, r.GetJobId())
			} else if client.Kind(err) == client.Refused {
				l.refused = append(l.refused, err)
			} else if client.Kind(err) != client.Unreachable && ctx.Err() == nil {
				l.t.Errorf("submit: %v", err)
			}
			l.mu.Unlock()
			if err == nil {
				l.acked.Add(1)
				break
			}
			pause(ctx, 250*time.Millisecond)
		}
		pause(ctx, l.between)
	}
}

// pause is how a client with some sense waits before it asks again.
func pause(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}

// refusals are how many there were, and the newest.
func (l *load) refusals() (n int, newest error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n = len(l.refused); n > 0 {
		newest = l.refused[n-1]
	}
	return n, newest
}

// check ends the load and waits for all that was acknowledged: every index is
// recorded once, and as no worker was lost, was executed once.
func (l *load) check(ctx context.Context, executed func() []string) {
	l.t.Helper()
	l.end()
	if len(l.jobs) == 0 {
		l.t.Fatal("nothing was acknowledged")
	}
	for _, id := range l.jobs {
		var last *volleyv1.Job
		for j, err := range l.cl.Watch(ctx, id, 20*time.Millisecond) {
			if err != nil {
				l.t.Fatalf("job %s, which was acknowledged: %v", id, err)
			}
			if last = j; terminal(j) {
				break
			}
		}
		if last.GetCounts().GetSucceeded() != loadTasks || last.GetLostAttempts() != 0 {
			l.t.Errorf("job %s is %v", id, last)
		}
	}
	seen := map[string]int{}
	for _, line := range executed() {
		seen[line]++
	}
	total := 0
	by := map[string]int{}
	for line, n := range seen {
		var what, node string
		if _, err := fmt.Sscan(line, &what, &node); err != nil {
			l.t.Errorf("line %q: %v", line, err)
		}
		by[what] += n
		total += n
	}
	for what, n := range by {
		if n != 1 {
			l.t.Errorf("%s was executed %d times", what, n)
		}
	}
	if total < len(l.jobs)*loadTasks {
		l.t.Errorf("%d executions of %d jobs", total, len(l.jobs))
	}
	l.t.Logf("%d jobs were acknowledged, %d submits refused, %d tasks executed", len(l.jobs), len(l.refused), total)
}
