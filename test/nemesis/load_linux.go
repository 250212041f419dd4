// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/testing/history"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// loadConfig is what a client process is told.
type loadConfig struct {
	Name string
	// Endpoints of the coordinators.
	Endpoints []string
	Identity  string
	Seed      uint64
	Clients   int
	// Tasks to submit, spread over Duration.
	Tasks    int
	Duration time.Duration
	// Files.
	Socket, Events, Exec string
}

// load is the clients of one process.
type load struct {
	cfg loadConfig
	// Without retries, one for each coordinator; and all of them.
	conns []*grpc.ClientConn

	mu     sync.Mutex
	out    *bufio.Writer
	enc    *json.Encoder
	calls  int
	keys   int
	taken  int
	begin  time.Time
	known  []*knownJob
	errs   map[string]int
	failed error

	stop chan struct{}
	wg   sync.WaitGroup
}

// knownJob is a job that this process has submitted, or tried to.
type knownJob struct {
	key, kind string
	size      uint64
	seed      uint64
	job       string // once it was acknowledged
}

func newLoad(cfg loadConfig) (*load, error) {
	f, err := os.Create(cfg.Events)
	if err != nil {
		return nil, err
	}
	l := &load{cfg: cfg, out: bufio.NewWriter(f), errs: map[string]int{}, stop: make(chan struct{})}
	l.enc = json.NewEncoder(l.out)
	for _, addr := range cfg.Endpoints {
		conn, err := client.Connect(client.Options{Addr: addr, Identity: cfg.Identity})
		if err != nil {
			return nil, err
		}
		l.conns = append(l.conns, conn)
	}
	return l, nil
}

// dialAll connects to all coordinators, in this order, as an ordinary client does.
func (l *load) dialAll(ctx context.Context, order []int) (*client.Client, error) {
	list := make([]string, len(order))
	for i, at := range order {
		list[i] = l.cfg.Endpoints[at]
	}
	return client.Dial(ctx, client.Options{Addr: strings.Join(list, ","), Identity: l.cfg.Identity})
}

// write notes an event.
func (l *load) write(e Event) {
	e.At = now()
	if err := l.enc.Encode(e); err != nil && l.failed == nil {
		l.failed = fmt.Errorf("%s: %w", l.cfg.Events, err)
	}
}

// call notes the begin of a call, makes it, and notes its end. The end is noted
// after the answer has come, and the begin before the call is made, so that what
// is written down is never shorter than the call.
func (l *load) call(e Event, do func(*Event) error) error {
	l.mu.Lock()
	l.calls++
	e.Call = l.calls
	l.write(e)
	l.mu.Unlock()
	end := Event{Call: e.Call, Client: e.Client, What: e.What, Key: e.Key, End: endOK}
	err := do(&end)
	if err != nil {
		end.Error = err.Error()
		switch client.Kind(err) {
		case client.NotFound:
			end.End = endMissing
		case client.Refused, client.Invalid:
			end.End = endRefused
		default:
			end.End = endUnknown
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.write(end)
	if k := client.Kind(err); err != nil && k != client.Unreachable && k != client.Canceled {
		l.errs[e.What+": "+err.Error()]++
	}
	return err
}

// spare is the kind of jobs that may be cancelled. They come on top of the tasks
// that are wanted, all of which must end.
const spare = "spare"

// nextJob gives out as many tasks as are due by now.
func (l *load) nextJob(rng *rand.Rand) (*knownJob, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	share := min(1, float64(time.Since(l.begin))/(0.9*float64(l.cfg.Duration)))
	if l.taken >= l.cfg.Tasks || float64(l.taken) > share*float64(l.cfg.Tasks) {
		return nil, false
	}
	most := max(20, l.cfg.Tasks/40)
	if rng.IntN(10) == 0 {
		return l.newJob(spare, uint64(1+rng.IntN(most)), rng), true
	}
	size := min(1+rng.IntN(most), l.cfg.Tasks-l.taken)
	l.taken += size
	k := l.newJob("plain", uint64(size), rng)
	switch n := rng.IntN(10); {
	case n == 0:
		k.kind = "fail"
	case n < 3:
		k.kind = "retry"
	}
	return k, true
}

// newJob names a job. The caller holds mu.
func (l *load) newJob(kind string, size uint64, rng *rand.Rand) *knownJob {
	l.keys++
	k := &knownJob{key: fmt.Sprintf("%s-%d", l.cfg.Name, l.keys), kind: kind, size: size, seed: rng.Uint64()}
	l.known = append(l.known, k)
	return k
}

func (l *load) spec(k *knownJob) *volleyv1.JobSpec {
	s := &volleyv1.JobSpec{
		Name: k.key, Command: []string{nodePath("bin", "task"), l.cfg.Exec, k.kind, fmt.Sprint(k.seed)},
		Resources: &volleyv1.Resources{CpuMilli: 1000},
		Space:     &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: k.size}},
	}
	if k.kind == "retry" {
		s.Retry = &volleyv1.Retry{Attempts: 3}
	}
	return s
}

// submit submits a job, perhaps once more.
func (l *load) submit(ctx context.Context, c *client.Client, who int, k *knownJob) error {
	return l.call(Event{Client: who, What: "submit", Key: k.key, Size: k.size, Kind: k.kind}, func(e *Event) error {
		r, err := c.Submit(ctx, client.Submission{Spec: l.spec(k), Key: k.key})
		if err != nil {
			return err
		}
		e.Job = r.GetJobId()
		l.mu.Lock()
		defer l.mu.Unlock()
		k.job = e.Job
		return nil
	})
}

func view(j *volleyv1.Job) history.View {
	return history.View{
		Key: j.GetName(), Job: j.GetId(), Size: j.GetSize(),
		Succeeded: j.GetCounts().GetSucceeded(), Failed: j.GetCounts().GetFailed(),
		Ended: ended(j), Cancelled: j.GetCancelled(),
	}
}

func ended(j *volleyv1.Job) bool {
	s := j.GetState()
	return s == volleyv1.JobState_JOB_STATE_SUCCEEDED || s == volleyv1.JobState_JOB_STATE_FAILED
}

func (l *load) get(ctx context.Context, c *client.Client, who int, k *knownJob, job string) error {
	return l.call(Event{Client: who, What: "get", Key: k.key}, func(e *Event) error {
		jobs, err := c.Describe(ctx, false, job)
		switch {
		case err != nil:
			return err
		case len(jobs) == 0:
			e.End = endMissing
		default:
			e.Views = []history.View{view(jobs[0].GetJob())}
		}
		return nil
	})
}

func (l *load) cancel(ctx context.Context, c *client.Client, who int, k *knownJob, job string) error {
	return l.call(Event{Client: who, What: "cancel", Key: k.key}, func(*Event) error { return c.Cancel(ctx, job, "nemesis") })
}

func (l *load) list(ctx context.Context, c *client.Client, who int) error {
	return l.call(Event{Client: who, What: "list"}, func(e *Event) error {
		req := &volleyv1.ListJobsRequest{PageSize: 1000}
		for j, err := range c.List(ctx, req) {
			if err != nil {
				return err
			}
			e.Views = append(e.Views, view(j))
		}
		// Of several pages each is of another moment.
		e.All = len(e.Views) < int(req.GetPageSize())
		return nil
	})
}

// run is one client. It goes on until it is stopped and all tasks are submitted.
func (l *load) run(who int) error {
	rng := rand.New(rand.NewPCG(l.cfg.Seed, uint64(who)))
	var ordinary *client.Client
	defer func() {
		if ordinary != nil {
			_ = ordinary.Close()
		}
	}()
	for {
		pause := time.NewTimer(time.Duration(rng.ExpFloat64() * float64(150*time.Millisecond)))
		stopped := false
		select {
		case <-pause.C:
		case <-l.stop:
			pause.Stop()
			stopped = true
		}
		// Half of the clients know all coordinators and repeat what fails; the
		// others ask any one, once.
		c := client.New(l.conns[rng.IntN(len(l.conns))])
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		if who%2 == 0 {
			var err error
			if ordinary == nil {
				ordinary, err = l.dialAll(ctx, rng.Perm(len(l.conns)))
			}
			if err != nil {
				cancel()
				if client.Kind(err) != client.Unreachable && client.Kind(err) != client.Canceled {
					return err
				}
				continue
			}
			c = ordinary
		}
		job, due := l.nextJob(rng)
		if due {
			_ = l.submit(ctx, c, who, job)
		} else if !stopped {
			l.randomCall(ctx, c, who, rng)
		}
		cancel()
		if stopped && !due && l.submitted() {
			return nil
		}
	}
}

func (l *load) submitted() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.taken >= l.cfg.Tasks
}

// randomCall is any call but the submit of a new job.
func (l *load) randomCall(ctx context.Context, c *client.Client, who int, rng *rand.Rand) {
	l.mu.Lock()
	var k *knownJob
	var job string
	if len(l.known) > 0 {
		// Mostly one of the last, of which something is going on.
		k = l.known[max(0, len(l.known)-1-int(rng.ExpFloat64()*8))]
		job = k.job
	}
	l.mu.Unlock()
	n := rng.IntN(100)
	switch {
	case n < 12:
		_ = l.list(ctx, c, who)
	case k == nil:
	case n < 22 || job == "" && n < 60:
		_ = l.submit(ctx, c, who, k)
	case job == "":
	case n < 40 && k.kind == spare:
		_ = l.cancel(ctx, c, who, k, job)
	default:
		_ = l.get(ctx, c, who, k, job)
	}
}

// start lets the clients go.
func (l *load) start() {
	l.begin = time.Now()
	for who := range l.cfg.Clients {
		l.wg.Go(func() {
			if err := l.run(who); err != nil {
				l.mu.Lock()
				defer l.mu.Unlock()
				l.errs["client: "+err.Error()]++
			}
		})
	}
}

// end waits until all tasks are submitted, those too whose submit has had no
// answer, and all calls have ended.
func (l *load) end() (map[string]int, error) {
	close(l.stop)
	l.wg.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	c, err := l.dialAll(ctx, []int{0, 1, 2})
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }()
	l.mu.Lock()
	jobs := slices.Clone(l.known)
	l.mu.Unlock()
	for _, k := range jobs {
		if k.job == "" {
			if err := l.submit(ctx, c, 999, k); err != nil {
				return nil, err
			}
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.errs, errors.Join(l.failed, l.out.Flush())
}
