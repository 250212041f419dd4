// SPDX-License-Identifier: Apache-2.0

package vanish

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/buildtest"
	"github.com/volley-batch/volley/internal/testing/envtest"
	"github.com/volley-batch/volley/internal/testing/netns"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

var (
	rounds = flag.Int("rounds", 0, "measure so many pairs of each fault, at the default settings")
	more   = flag.String("coordinator", "", "more `flags` of the coordinators")
	volley string
)

func TestMain(m *testing.M) {
	netns.Main()
	flag.Parse()
	dir, err := os.MkdirTemp("", "volley-vanish-")
	if err != nil {
		panic(err)
	}
	volley = filepath.Join(dir, "volley")
	if err := buildtest.Build(context.Background(), volley, "cmd/volley"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := buildtest.Run(m)
	_ = os.RemoveAll(dir)
	os.Exit(code)
}

// Inside of nodes the directory of the cluster lies here.
const inside = "/mnt"

var addrs = map[string]string{"c1": "10.0.0.1", "w1": "10.0.0.11", "w2": "10.0.0.12"}

// cluster is a coordinator and two workers, each in a network of its own.
type cluster struct {
	t      *testing.T
	ctx    context.Context
	dir    string
	gossip bool
	net    *netns.Switch
	nodes  map[string]*netns.Node
	names  map[string]bool // of workers that have joined
	calls  int
}

func newCluster(ctx context.Context, t *testing.T, gossip bool, flags ...string) *cluster {
	t.Helper()
	c := &cluster{
		t: t, ctx: ctx, dir: t.TempDir(), gossip: gossip, net: netns.NewSwitch(1),
		nodes: map[string]*netns.Node{}, names: map[string]bool{},
	}
	t.Cleanup(func() {
		for _, n := range c.nodes {
			_ = n.Close() // it was killed
		}
		c.net.Close()
		if t.Failed() {
			for name := range addrs {
				log := c.read(name + ".log")
				t.Logf("%s, gossip %v:\n%s", name, gossip, log[max(0, len(log)-3000):])
			}
		}
	})
	b, err := os.ReadFile(volley)
	if err == nil {
		err = os.WriteFile(filepath.Join(c.dir, "volley"), b, 0o755)
	}
	if err == nil {
		err = os.Chmod(c.dir, 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	for name, addr := range addrs {
		n, err := netns.Start(c.net, netns.Config{Name: name, Addr: netip.MustParseAddr(addr), Binds: []netns.Bind{{From: c.dir, To: inside}}})
		if err != nil {
			t.Fatal(err)
		}
		c.nodes[name] = n
	}
	c.must("c1", "coordinator", "init", "--data", inside+"/c1", "--name", "c1", "--advertise", addrs["c1"]+":7480")
	args := []string{"coordinator", "--data", inside + "/c1", "--listen", addrs["c1"] + ":7480"}
	c.start("c1", append(append(args, flags...), strings.Fields(*more)...)...)
	for _, name := range []string{"w1", "w2"} {
		c.worker(name)
	}
	return c
}

func (c *cluster) proc(log string, args ...string) netns.Proc {
	return netns.Proc{
		Args: append([]string{inside + "/volley"}, args...), Log: inside + "/" + log,
		Env: []string{"PATH=" + os.Getenv("PATH"), "HOME=" + inside, "XDG_CONFIG_HOME=" + inside + "/config"},
	}
}

// start starts a server.
func (c *cluster) start(node string, args ...string) {
	c.t.Helper()
	if !c.gossip {
		args = append(args, "--gossip", "off")
	}
	if _, err := c.nodes[node].Start(c.proc(node+".log", args...)); err != nil {
		c.t.Fatal(err)
	}
}

// worker starts the worker of a machine.
func (c *cluster) worker(name string) {
	c.t.Helper()
	args := []string{"worker", "--notices", "none", "--data", inside + "/" + name, "--task-user", "none", "--cpus", "1"}
	if !c.names[name] {
		var token string
		c.until("a token", func() bool {
			out, err := c.run("c1", "token", "create", "--role", "worker", "-o", "name")
			token = strings.TrimSpace(out)
			return err == nil
		})
		args = append(args, "--join", addrs["c1"]+":7480", "--token", token, "--name", name)
		c.names[name] = true
	}
	c.start(name, args...)
}

// run runs a command to its end.
func (c *cluster) run(node string, args ...string) (string, error) {
	c.calls++
	log := "call-" + strconv.Itoa(c.calls)
	pid, err := c.nodes[node].Start(c.proc(log, args...))
	if err != nil {
		return "", err
	}
	stop := context.AfterFunc(c.ctx, func() { _ = c.nodes[node].Signal(pid, syscall.SIGKILL) })
	defer stop()
	code, err := c.nodes[node].Wait(pid)
	out := c.read(log)
	if err == nil && code != 0 {
		err = fmt.Errorf("volley %s: exit %d: %s", strings.Join(args, " "), code, out)
	}
	return out, err
}

func (c *cluster) must(node string, args ...string) string {
	c.t.Helper()
	out, err := c.run(node, args...)
	if err != nil {
		c.t.Fatal(err)
	}
	return out
}

func (c *cluster) read(name string) string {
	b, _ := os.ReadFile(filepath.Join(c.dir, name))
	return string(b)
}

func (c *cluster) write(name, text string) {
	c.t.Helper()
	if err := os.WriteFile(filepath.Join(c.dir, name), []byte(text), 0o644); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) until(what string, ok func() bool) {
	c.t.Helper()
	waittest.UntilContext(c.ctx, c.t, fmt.Sprintf("%s (gossip %v)", what, c.gossip), ok)
}

// well waits until both workers are there, and gossip sees them.
func (c *cluster) well() {
	c.t.Helper()
	c.until("two workers", func() bool {
		out, err := c.run("c1", "nodes", "-o", "json")
		var nodes []struct {
			State  string
			Gossip *struct{ State string }
		}
		if err != nil || json.Unmarshal([]byte(out), &nodes) != nil {
			return false
		}
		n := 0
		for _, x := range nodes {
			if x.State == "READY" && (!c.gossip || x.Gossip != nil && x.Gossip.State == "ALIVE") {
				n++
			}
		}
		return n == 2
	})
}

// begun are the starts of the task: where, and when.
func (c *cluster) begun() (list []begin) {
	for line := range strings.Lines(c.read("starts")) {
		node, ns, ok := strings.Cut(strings.TrimSpace(line), " ")
		n, err := strconv.ParseInt(ns, 10, 64)
		if !ok || err != nil {
			continue // it is being written
		}
		list = append(list, begin{node, time.Unix(0, n)})
	}
	return list
}

type begin struct {
	node string
	at   time.Time
}

// fault is what happens to a machine, and how it comes back.
type fault struct {
	name     string
	do, undo func(c *cluster, node string) error
	// asked: gossip suspects it.
	asked bool
}

func (c *cluster) cut(node string, drop bool) error {
	for name, addr := range addrs {
		if name != node {
			a, b := netip.MustParseAddr(addr), netip.MustParseAddr(addrs[node])
			c.net.Set(a, b, netns.Link{Drop: drop})
			c.net.Set(b, a, netns.Link{Drop: drop})
		}
	}
	return nil
}

var faults = []fault{
	{
		name:  "vanishes (no packet passes any more)",
		do:    func(c *cluster, node string) error { return c.cut(node, true) },
		undo:  func(c *cluster, node string) error { return c.cut(node, false) },
		asked: true,
	},
	{
		name:  "hangs (SIGSTOP of everything on it)",
		do:    func(c *cluster, node string) error { return c.nodes[node].SignalAll(syscall.SIGSTOP) },
		undo:  func(c *cluster, node string) error { return c.nodes[node].SignalAll(syscall.SIGCONT) },
		asked: true,
	},
	{
		name: "is killed (kill -9 of agent, supervisor and task)",
		do:   func(c *cluster, node string) error { return c.nodes[node].SignalAll(syscall.SIGKILL) },
		undo: func(c *cluster, node string) error { c.worker(node); return nil },
	},
}

// round has a task, a fault of its machine, and answers with how long it took
// until the task began on the other one.
func (c *cluster) round(f fault) time.Duration {
	c.t.Helper()
	c.well()
	for _, name := range []string{"starts", "gate"} {
		_ = os.Remove(filepath.Join(c.dir, name)) // it may not be there
	}
	c.write("job.yaml", `name: gated
run: |
  echo "$(hostname) $(date +%s%N)" >> `+inside+`/starts
  while [ ! -e `+inside+`/gate ]; do sleep 0.2; done
`)
	id := strings.TrimSpace(c.must("c1", "submit", inside+"/job.yaml", "-o", "name"))
	c.until("a first start", func() bool { return len(c.begun()) == 1 })
	node := c.begun()[0].node
	asked := strings.Count(c.read("c1.log"), "gossip suspects a worker")
	at := time.Now()
	if err := f.do(c, node); err != nil {
		c.t.Fatal(err)
	}
	c.until("a second start", func() bool { return len(c.begun()) == 2 })
	second := c.begun()[1]
	if second.node == node {
		c.t.Errorf("it began again on %s, which %s", node, f.name)
	}
	// Before the fault is undone: who was given up, and why.
	log := c.read("c1.log")
	switch n := strings.Count(log, "gossip suspects a worker") - asked; {
	case n > 0 && !c.gossip:
		c.t.Errorf("gossip is off, and had workers asked %d times", n)
	case n == 0 && c.gossip && f.asked:
		c.t.Errorf("gossip had nobody asked before the work began elsewhere")
	}
	if err := f.undo(c, node); err != nil {
		c.t.Fatal(err)
	}
	c.write("gate", "")
	out := c.must("c1", "wait", id, "-o", "json")
	if !strings.Contains(out, `"SUCCEEDED"`) {
		c.t.Errorf("the job ended as %s", out)
	}
	return second.at.Sub(at)
}

// TestVanish: the work of a machine that vanishes, hangs or is killed runs on
// another one. How long that takes, with gossip and without, is logged.
func TestVanish(t *testing.T) {
	t.Parallel()
	if err := netns.Available(); err != nil {
		envtest.Missing(t, err)
	}
	n, flags, limit := *rounds, []string(nil), 8*time.Minute
	if n == 0 {
		n, flags = 1, []string{"--worker-lease", "6s"}
	} else {
		limit = time.Duration(n) * 10 * time.Minute
	}
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	pair := []*cluster{newCluster(ctx, t, true, flags...), newCluster(ctx, t, false, flags...)}
	var table bytes.Buffer
	for _, f := range faults {
		var took [2][]time.Duration
		for range n {
			var wg sync.WaitGroup
			for i, c := range pair {
				wg.Go(func() {
					d := c.round(f)
					took[i] = append(took[i], d)
				})
			}
			wg.Wait()
			if t.Failed() {
				return
			}
		}
		fmt.Fprintf(&table, "%s: with gossip %s, without %s\n", f.name, spread(took[0]), spread(took[1]))
	}
	t.Logf("a machine …, its work began elsewhere after (median, least to most, of %d):\n%s", n, table.String())
}

func spread(d []time.Duration) string {
	slices.SortFunc(d, cmp.Compare)
	r := func(d time.Duration) time.Duration { return d.Round(10 * time.Millisecond) }
	return fmt.Sprintf("%v (%v to %v)", r(d[len(d)/2]), r(d[0]), r(d[len(d)-1]))
}
