// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/testing/history"
)

// Options of a run. Dir, Volley, Task and Logf are required.
type Options struct {
	// Seed of plan, workload and losses of packets.
	Seed uint64
	Mode Mode
	// Plan of the faults. Default: drawn from the seed.
	Plan *Plan
	// Duration of faults and workload, and Tasks to submit meanwhile.
	Duration time.Duration
	Tasks    int
	// Workers, CPUs of each, and clients in each of two nodes.
	Workers, CPUs, Clients int
	// Limits of mode LimitsKept, and how many requests each worker has at once.
	Limits  Limits
	Hammers int
	// Flags of the coordinators: how long a worker is waited for.
	Lease, Reconnect time.Duration
	// Settle is how long jobs may take to end when all is healed.
	Settle time.Duration
	// Dir is an empty directory for all files of the run, not below /mnt.
	Dir string
	// Volley and Task are the paths of the programs.
	Volley, Task string
	Logf         func(format string, args ...any)
}

func (o *Options) setDefaults() {
	def := func(v *int, d int) {
		if *v == 0 {
			*v = d
		}
	}
	def(&o.Workers, 4)
	def(&o.CPUs, 4)
	def(&o.Clients, 4)
	if o.Mode == "" {
		o.Mode = Everything
	}
	if o.Lease == 0 {
		o.Lease = 30 * time.Second
	}
	if o.Reconnect == 0 {
		o.Reconnect = 4 * time.Second
	}
	if o.Settle == 0 {
		o.Settle = 15 * time.Minute
	}
	if o.Plan == nil {
		p := NewPlan(o.Seed, o.Mode, o.Duration)
		o.Plan = &p
	}
}

func newResult(o Options) *Result {
	return &Result{
		Seed: o.Seed, Mode: o.Mode, Seconds: int(o.Duration.Seconds()), Lease: o.Lease.String(),
		Machine: machineName(), Time: time.Now().UTC().Format(time.RFC3339),
		Faults: map[Fault]int{}, Calls: map[string]map[string]int{},
	}
}

// Run makes a cluster, has it work while the nemesis goes about, heals all,
// waits for the end of the work, and checks what has become of it. A broken
// promise is in the result; the error says that the run itself has failed. It
// blocks until nothing of the cluster is left.
func Run(ctx context.Context, o Options) (*Result, error) {
	o.setDefaults()
	c, err := boot(ctx, o)
	if err != nil {
		return nil, err
	}
	defer c.close()
	r := newResult(o)
	leader, err := c.awaitHealthy(ctx)
	if err != nil {
		return nil, err
	}
	o.Logf("the cluster stands, %s leads", leader)
	for _, p := range c.load {
		if err := p.start(); err != nil {
			return nil, err
		}
	}
	if err := injectFaults(ctx, c, r); err != nil {
		return nil, err
	}
	healed := time.Now()
	if err := awaitJobs(c, r); err != nil {
		return nil, err
	}
	r.Settled, r.Load = Milliseconds(time.Since(healed)), loadAverage5()
	o.Logf("all jobs have ended %v after the last fault", time.Since(healed).Round(time.Millisecond))
	c.stopAll()
	return r, checkEvidence(c, r)
}

// injectFaults has the nemesis go about, and all healed.
func injectFaults(ctx context.Context, c *cluster, r *Result) error {
	o := c.opts
	faults, stop := context.WithTimeout(ctx, o.Duration)
	defer stop()
	begin := time.Now()
	_ = clock.Sleep(faults, time.Second) // there is work to disturb
	var mu sync.Mutex
	failovers := executePlan(faults, c, *o.Plan, func(s Step, victim string) {
		mu.Lock()
		defer mu.Unlock()
		r.Faults[s.Fault]++
		o.Logf("%8.3f s: %s of %s for %v", time.Since(begin).Seconds(), s.Fault, victim, s.Hold)
	})
	if o.Mode != LimitsKept { // whose tasks have no end: it is over with the plan
		// The plan may be shorter than the workload.
		_ = clock.Sleep(faults, o.Duration)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	r.addFailovers(failovers)
	_, err := c.awaitHealthy(ctx)
	return err
}

// awaitJobs waits for the end of the work.
func awaitJobs(c *cluster, r *Result) error {
	for _, p := range c.load {
		errs, err := p.end()
		if err != nil {
			return err
		}
		for text, n := range errs {
			c.problem("%d calls of clients have failed for no reason of the network: %s", n, text)
		}
	}
	final, err := c.load[0].settle(c.opts.Settle)
	if err != nil {
		c.problem("%v", err)
	}
	r.evidence.Final = final
	for _, w := range c.workers {
		list, err := c.machines[w].Processes()
		if err != nil {
			return err
		}
		for _, p := range list {
			if p.Args[0] == nodePath("bin", "task") {
				c.problem("a task runs on %s when all jobs have ended: %v", w, p)
			}
		}
	}
	return nil
}

// checkEvidence checks the evidence.
func checkEvidence(c *cluster, r *Result) error {
	var paths []string
	for _, k := range c.users {
		paths = append(paths, c.hostPath("events", k))
	}
	events, err := ReadEvents(paths...)
	if err != nil {
		return err
	}
	execs, err := c.readExecutions()
	if err != nil {
		return err
	}
	e := &r.evidence
	e.Mode, e.Lease, e.Reconnect = c.opts.Mode, c.opts.Lease, c.opts.Reconnect
	e.Events, e.Executions, e.Harm = events, execs, c.harm
	var bad []string
	r.Counts, bad = e.Check()
	r.countCalls(events)
	begin := time.Now()
	picture := filepath.Join(c.opts.Dir, "history.html")
	if err := Record(events).Check(history.Options{Timeout: time.Minute, Picture: picture}); err != nil {
		bad = append(bad, err.Error())
	}
	c.opts.Logf("porcupine took %v for %d events", time.Since(begin).Round(time.Millisecond), len(events))
	t := c.net.Traffic()
	r.Packets = Packets{t.Passed, t.Cut, t.Lost}
	r.Violations = append(c.problems, bad...)
	return nil
}

// loadAverage5 is how many processes have wanted to run in the last five minutes.
func loadAverage5() string {
	b, err := os.ReadFile("/proc/loadavg")
	if f := strings.Fields(string(b)); err == nil && len(f) > 1 {
		return f[1]
	}
	return "not known"
}

// machineName says what a run was measured on.
func machineName() string {
	model := runtime.GOARCH
	if b, err := os.ReadFile("/proc/cpuinfo"); err == nil {
		for line := range strings.Lines(string(b)) {
			if name, ok := strings.CutPrefix(line, "model name"); ok {
				model = strings.TrimSpace(strings.TrimLeft(name, "\t :"))
				break
			}
		}
	}
	var name unix.Utsname
	if err := unix.Uname(&name); err != nil {
		return model
	}
	return fmt.Sprintf("%d x %s, Linux %s", runtime.NumCPU(), model, unix.ByteSliceToString(name.Release[:]))
}
