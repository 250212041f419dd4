// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
)

// Limits are how much the sink bears.
type Limits struct {
	// Door is for requests of tasks through their workers, Ask for what they do with
	// permits that they ask their workers for, Gate for their starts.
	Door, Ask, Gate Rate
	// Held is how many tasks may be connected to it at once.
	Held int
	// Regained: after the last fault all of them must be again. That takes time: a new
	// leader gives a place that it has heard nothing of after 20 s.
	Regained bool
}

// Rate is an amount in any window.
type Rate struct {
	Amount int
	Window time.Duration
	// Burst of them may come at once.
	Burst int
}

// limitUser is a limit with the job that uses it.
type limitUser struct {
	limit  string
	create []string // flags of volley limit create
	port   int
	rate   Rate // of a limit for how many at once: its amount
	job    string
}

func limitUsers(c *cluster) []limitUser {
	o, host := c.opts.Limits, addr("s1")
	rate := func(r Rate) []string {
		flags := []string{"--rate", fmt.Sprintf("%d/%s", r.Amount, r.Window)}
		if r.Burst > 0 {
			flags = append(flags, "--burst", fmt.Sprint(r.Burst))
		}
		return flags
	}
	const (
		// One on each worker, which leaves room for the others.
		hammers = "name: door\narray: %d\ncommand: [%s]\nenv: {VOLLEY_UPSTREAM_DOOR: \"http://%s:%d\", %s: %q}\nresources: {cpu: %d, memory: 64MiB}\n"
		// Without an end of their own, with room for each other, on all workers.
		askers = "name: ask\narray: %d\ncommand: [%s]\nenv: {%s: \"%d %s:%d\"}\nplacement: {strategy: spread}\nresources: {cpu: 0.1, memory: 64MiB}\n"
		tasks  = "name: %[1]s\narray: 100000000\nconcurrency: %[5]d\ncommand: [%[2]s, %[1]s, \"%[3]s\", \"%[4]d\"]\nlimits: [%[1]s]\nplacement: {strategy: spread}\nresources: {cpu: 0.1, memory: 8MiB}\n"
	)
	task := nodePath("bin", "task")
	return []limitUser{
		{"door", rate(o.Door), doorPort, o.Door, fmt.Sprintf(hammers, c.opts.Workers, nodePath("bin", "nemesis"), host, doorPort, hammerEnv, fmt.Sprint(c.opts.Hammers), c.opts.CPUs/2+1)},
		{"ask", rate(o.Ask), askPort, o.Ask, fmt.Sprintf(askers, c.opts.Workers, nodePath("bin", "nemesis"), askEnv, c.opts.Hammers, host, askPort)},
		{"gate", rate(o.Gate), gatePort, o.Gate, fmt.Sprintf(tasks, "gate", task, host, gatePort, 5*c.opts.Workers)},
		{"held", []string{"--concurrency", fmt.Sprint(o.Held)}, heldPort, Rate{Amount: o.Held}, fmt.Sprintf(tasks, "held", task, host, heldPort, 4*c.opts.Workers)},
	}
}

// RunLimits is Run for a cluster whose tasks use a server under limits. Whatever the
// nemesis does, it must never see more than they say, and they are used when all is healed.
func RunLimits(ctx context.Context, o Options) (*Result, error) {
	o.setDefaults()
	c, err := boot(ctx, o)
	if err != nil {
		return nil, err
	}
	defer c.close()
	if err := c.bootSink(ctx); err != nil {
		return nil, err
	}
	users := limitUsers(c)
	for _, u := range users {
		if err := startLimitJob(ctx, c, u); err != nil {
			return nil, err
		}
	}
	// Two coordinators do not vote yet, which keeps nobody from work.
	before, err := awaitLimitsUsed(ctx, c, users, true)
	if err != nil {
		return nil, err
	}
	o.Logf("all limits are used")
	r, begin := newResult(o), time.Now()
	if err := injectFaults(ctx, c, r); err != nil {
		return nil, err
	}
	healed := time.Now()
	if _, err := awaitLimitsUsed(ctx, c, users, o.Limits.Regained); err != nil {
		c.problem("after all was healed: %v", err)
	}
	r.Settled, r.Load = Milliseconds(time.Since(healed)), loadAverage5()
	o.Logf("all limits are used %v after the last fault", time.Since(healed).Round(time.Millisecond))
	for i, u := range users {
		use, err := measureLimit(c, u, before[i], time.Since(begin))
		if err != nil {
			return nil, err
		}
		r.Limits = append(r.Limits, use)
	}
	c.stopAll()
	r.Violations = c.problems
	return r, nil
}

// awaitLimitsUsed waits until each rate is used once more, and with all until all places are taken at
// once, so that none is lost. It returns how often each was used by then.
func awaitLimitsUsed(ctx context.Context, c *cluster, users []limitUser, all bool) ([]int, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, c.opts.Settle, errors.New("it is not used"))
	defer cancel()
	uses := make([]int, len(users))
	for i, u := range users {
		first, err := c.queryArrivals(u.port, 0)
		now := first
		for err == nil && !u.usedSince(first, now, all) {
			if err = clock.Sleep(ctx, 20*time.Millisecond); err == nil {
				now, err = c.queryArrivals(u.port, 0)
			}
		}
		if err != nil {
			return nil, fmt.Errorf("limit %s: %w: %+v", u.limit, err, now)
		}
		uses[i] = now.Uses
	}
	return uses, nil
}

func (u limitUser) usedSince(first, now Arrived, all bool) bool {
	switch {
	case u.rate.Window == 0:
		return now.Held >= u.rate.Amount || !all
	case u.rate.Burst > 0:
		return now.Uses > 0 // all of them at once, and then none for a window
	}
	return now.Uses > first.Uses
}

// measureLimit asks the sink what has become of a limit since there were so many uses.
func measureLimit(c *cluster, u limitUser, before int, took time.Duration) (Use, error) {
	got, err := c.queryArrivals(u.port, u.rate.Window)
	if err != nil {
		return Use{}, err
	}
	use := Use{Limit: u.limit, Uses: got.Uses, Most: got.Most, Amount: u.rate.Amount, Window: u.rate.Window.Seconds()}
	switch {
	case u.rate.Window == 0:
		use.Most = got.Peak
	case u.rate.Burst == 0:
		use.Used = float64(got.Uses-before) / float64(u.rate.Amount) / (took.Seconds() / use.Window)
		second, err := c.queryArrivals(u.port, time.Second)
		if err != nil {
			return Use{}, err
		}
		use.Second = second.Most
	}
	for _, l := range got.Late {
		c.opts.Logf("limit %s: %s", u.limit, l)
	}
	use.Late = len(got.Late)
	if got.Dropped > 0 {
		c.problem("the server has not seen %d datagrams", got.Dropped)
	}
	if use.Most > use.Amount {
		c.problem("exceeded: %s", use)
	}
	return use, nil
}

// startLimitJob makes a limit and submits the job that uses it.
func startLimitJob(ctx context.Context, c *cluster, u limitUser) error {
	if _, err := c.machines["c1"].run(ctx, append([]string{"limit", "create", u.limit}, u.create...)...); err != nil {
		return err
	}
	if err := os.WriteFile(c.hostPath("config", u.limit+".yaml"), []byte(u.job), 0o644); err != nil {
		return err
	}
	id, err := c.machines[c.users[0]].run(ctx, "submit", nodePath("config", u.limit+".yaml"), "-o", "name")
	c.opts.Logf("limit %s, %s: job %s", u.limit, strings.Join(u.create, " "), strings.TrimSpace(id))
	return err
}
