// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/testing/netns"
)

// Inside of nodes the directory of the run lies here: a task in a sandbox has a
// /tmp of its own, so what it needs must not be there.
const inside = "/mnt"

// Addresses as in the operator's guide.
const (
	network     = "10.0.0."
	coordinator = 1  // 10.0.0.1 to .3
	worker      = 11 // from 10.0.0.11
	clients     = 101
	sink        = 201
	port        = "7480"
)

type cluster struct {
	opts     Options
	net      *netns.Switch
	machines map[string]*machine
	// Names in their order.
	coordinators, workers, users []string
	load                         []*loadProcess
	sink                         *loadProcess // of limits; nil: there is none

	mu       sync.Mutex
	problems []string
	commands int
	harm     []Disturbance
	impaired map[[2]string]map[string]netns.Link
}

func (c *cluster) problem(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	c.opts.Logf("PROBLEM: %s", text)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.problems = append(c.problems, text)
}

func (c *cluster) hostPath(parts ...string) string {
	return filepath.Join(append([]string{c.opts.Dir}, parts...)...)
}

func nodePath(parts ...string) string { return filepath.Join(append([]string{inside}, parts...)...) }

func addr(name string) string {
	n, err := strconv.Atoi(name[1:])
	if err != nil {
		panic(err) // names are made here
	}
	n--
	switch name[0] {
	case 'c':
		n += coordinator
	case 'w':
		n += worker
	case 's':
		n += sink
	default:
		n += clients
	}
	return fmt.Sprint(network, n)
}

func (c *cluster) endpoints(names ...string) string {
	list := make([]string, len(names))
	for i, n := range names {
		list[i] = addr(n) + ":" + port
	}
	return strings.Join(list, ",")
}

// boot makes the nodes and the cluster in them, as the operator's guide says.
func boot(ctx context.Context, o Options) (_ *cluster, err error) {
	c := &cluster{opts: o, net: netns.NewSwitch(o.Seed), machines: map[string]*machine{}, impaired: map[[2]string]map[string]netns.Link{}}
	defer func() {
		if err != nil {
			c.close()
		}
	}()
	c.coordinators, c.users = []string{"c1", "c2", "c3"}, []string{"k1", "k2"}
	for i := range o.Workers {
		c.workers = append(c.workers, fmt.Sprint("w", i+1))
	}
	if err := c.prepare(); err != nil {
		return nil, err
	}
	for _, name := range append(append(append([]string(nil), c.coordinators...), c.workers...), c.users...) {
		n, err := netns.Start(c.net, netns.Config{Name: name, Addr: netip.MustParseAddr(addr(name)), Binds: []netns.Bind{{From: o.Dir, To: inside}}})
		if err != nil {
			return nil, err
		}
		c.machines[name] = &machine{Node: n, c: c}
	}
	if err := c.bootCoordinators(ctx); err != nil {
		return nil, err
	}
	if err := c.bootWorkers(ctx); err != nil {
		return nil, err
	}
	return c, c.bootUsers(ctx)
}

// prepare lays out the directory of the run.
func (c *cluster) prepare() error {
	// Tasks run as users of their own.
	if err := os.Chmod(c.opts.Dir, 0o755); err != nil {
		return err
	}
	for _, dir := range []string{"bin", "data", "log", "config", "exec", "ctl", "events"} {
		if err := os.Mkdir(c.hostPath(dir), 0o755); err != nil {
			return err
		}
	}
	for name, path := range map[string]string{"volley": c.opts.Volley, "task": c.opts.Task, "nemesis": "/proc/self/exe"} {
		if err := os.Link(path, c.hostPath("bin", name)); err == nil {
			continue
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if err := os.WriteFile(c.hostPath("bin", name), b, 0o755); err != nil {
			return err
		}
	}
	for _, w := range c.workers {
		path := c.hostPath("exec", w+".log")
		if err := os.WriteFile(path, nil, 0o666); err != nil {
			return err
		}
		if err := os.Chmod(path, 0o666); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) bootCoordinators(ctx context.Context) error {
	flags := func(name string) []string {
		return []string{
			"coordinator", "--data", nodePath("data", name), "--listen", c.endpoints(name),
			"--worker-lease", c.opts.Lease.String(), "--worker-reconnect", c.opts.Reconnect.String(),
		}
	}
	first := c.machines["c1"]
	if _, err := first.run(ctx, "coordinator", "init", "--data", nodePath("data", "c1"), "--name", "c1", "--advertise", c.endpoints("c1"), "--context", "nemesis"); err != nil {
		return err
	}
	first.args = flags("c1")
	if err := first.start(); err != nil {
		return err
	}
	for _, name := range c.coordinators[1:] {
		token, err := c.createToken(ctx, "--role", "coordinator", "--name", name)
		if err != nil {
			return err
		}
		m := c.machines[name]
		if _, err := m.run(ctx, "coordinator", "join", "--data", nodePath("data", name), "--name", name, "--join", c.endpoints("c1"), "--token", token); err != nil {
			return err
		}
		m.args = flags(name)
		if err := m.start(); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) bootWorkers(ctx context.Context) error {
	for _, name := range c.workers {
		token, err := c.createToken(ctx, "--role", "worker", "--name", name)
		if err != nil {
			return err
		}
		m := c.machines[name]
		m.args = []string{"worker", "--data", nodePath("data", name), "--cpus", fmt.Sprint(c.opts.CPUs), "--notices", "none"}
		if os.Geteuid() != 0 {
			m.args = append(m.args, "--task-user", "none") // a node of an ordinary user has one user id
		}
		if err := m.start("--name", name, "--join", c.endpoints(c.coordinators...), "--token", token); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) bootUsers(ctx context.Context) error {
	for _, name := range c.users {
		// One group, since one of the users reads the results of all in the end.
		token, err := c.createToken(ctx, "--role", "submitter", "--name", name, "--group", "nemesis")
		if err != nil {
			return err
		}
		if _, err := c.machines[name].run(ctx, "login", c.endpoints(c.coordinators...), "--token", token, "--context", "nemesis"); err != nil {
			return err
		}
		p, err := c.startLoad(ctx, name)
		if err != nil {
			return err
		}
		c.load = append(c.load, p)
	}
	return nil
}

// createToken has the admin make a join token. The coordinator may have been started a
// moment ago.
func (c *cluster) createToken(ctx context.Context, args ...string) (string, error) {
	for {
		out, err := c.machines["c1"].run(ctx, append([]string{"token", "create", "-o", "name"}, args...)...)
		if err == nil {
			return strings.TrimSpace(out), nil
		}
		if werr := clock.Sleep(ctx, 100*time.Millisecond); werr != nil {
			return "", fmt.Errorf("%w: %w", werr, err)
		}
	}
}

// logTail is the end of the log of a server.
func (c *cluster) logTail(name string) string {
	b, err := os.ReadFile(c.hostPath("log", name))
	if err != nil {
		return err.Error()
	}
	return string(b[max(0, len(b)-3000):])
}

// close ends everything.
func (c *cluster) close() {
	for _, p := range append(c.load, c.sink) {
		if p != nil {
			p.close()
		}
	}
	for _, m := range c.machines {
		m.mu.Lock()
		m.planned = true
		m.mu.Unlock()
		if err := m.Close(); err != nil {
			c.opts.Logf("close %s: %v", m.Name(), err)
		}
	}
	c.net.Close()
}

func (c *cluster) startLoad(ctx context.Context, name string) (*loadProcess, error) {
	cfg := loadConfig{
		Name: name, Identity: nodePath("config", name, "volley", "contexts", "nemesis"),
		Seed: c.opts.Seed ^ uint64(name[1]), Clients: c.opts.Clients,
		Tasks: c.opts.Tasks / len(c.users), Duration: c.opts.Duration,
		Socket: nodePath("ctl", name), Events: nodePath("events", name), Exec: nodePath("exec"),
	}
	for _, n := range c.coordinators {
		cfg.Endpoints = append(cfg.Endpoints, c.endpoints(n))
	}
	text, err := json.Marshal(cfg)
	if err != nil {
		return nil, err
	}
	return c.machines[name].serve(ctx, name, loadEnv+"="+string(text))
}

// bootSink starts the other side of the limits, on a machine of its own.
func (c *cluster) bootSink(ctx context.Context) error {
	n, err := netns.Start(c.net, netns.Config{Name: "sink", Addr: netip.MustParseAddr(addr("s1")), Binds: []netns.Bind{{From: c.opts.Dir, To: inside}}})
	if err != nil {
		return err
	}
	m := &machine{Node: n, c: c}
	c.machines["s1"] = m
	c.sink, err = m.serve(ctx, "s1", sinkEnv+"="+nodePath("ctl", "s1"))
	return err
}

// queryArrivals asks the sink.
func (c *cluster) queryArrivals(port int, window time.Duration) (r Arrived, err error) {
	return r, c.sink.rpc.Call("Sink.Arrived", ArrivedArgs{port, window}, &r)
}

// awaitHealthy waits until one leads and the others follow, and says who.
func (c *cluster) awaitHealthy(ctx context.Context) (leader string, err error) {
	begin := time.Now()
	for told := false; ; {
		v, err := c.load[0].leader()
		if err == nil && v.Healthy == len(c.coordinators) {
			return v.Leader, nil
		}
		if time.Since(begin) > 3*time.Minute && !told {
			told = true
			c.problem("three minutes after all was healed, the coordinators are not well: %+v, %v", v, err)
		}
		if err := clock.Sleep(ctx, 50*time.Millisecond); err != nil {
			return "", err
		}
	}
}

func (c *cluster) impairLink(lane, from, to string, l netns.Link) {
	c.mu.Lock()
	defer c.mu.Unlock()
	at := [2]string{from, to}
	if c.impaired[at] == nil {
		c.impaired[at] = map[string]netns.Link{}
	}
	c.impaired[at][lane] = l
	worst := netns.Link{}
	for _, x := range c.impaired[at] {
		if x.Drop {
			worst.Drop = true
		}
		if x.Loss > worst.Loss {
			drop := worst.Drop
			worst, worst.Drop = x, drop
		}
	}
	c.net.Set(netip.MustParseAddr(addr(from)), netip.MustParseAddr(addr(to)), worst)
}

// readExecutions reads what the tasks have noted.
func (c *cluster) readExecutions() (all []Execution, err error) {
	for _, w := range c.workers {
		b, err := os.ReadFile(c.hostPath("exec", w+".log"))
		if err != nil {
			return nil, err
		}
		list, err := ParseExecutions(w, string(b))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", filepath.Join("exec", w+".log"), err)
		}
		all = append(all, list...)
	}
	return all, nil
}

// stopAll has all servers end as they should. Nothing may be left on the workers.
func (c *cluster) stopAll() {
	for _, names := range [][]string{c.workers, c.coordinators} {
		var stopping sync.WaitGroup
		for _, name := range names {
			stopping.Go(func() { c.stop(name) })
		}
		stopping.Wait()
	}
}

func (c *cluster) stop(name string) {
	m := c.machines[name]
	if err := m.terminate(syscall.SIGTERM, false); err != nil {
		c.problem("stop %s: %v", name, err)
	}
	for begin := time.Now(); ; {
		list, err := m.Processes()
		if err == nil && len(list) == 0 {
			return
		}
		if time.Since(begin) > 3*time.Minute {
			c.problem("%s has ended, and this runs there: %v, %v", name, list, err)
			return
		}
		_ = clock.Sleep(context.Background(), 20*time.Millisecond)
	}
}
