// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/volley-batch/volley/internal/testing/envtest"
	"github.com/volley-batch/volley/internal/testing/netns"
	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// A test of surviving has machines of its own: each with a network, processes and
// mounts that are not those of the others. This program is the first process of
// each.
func init() { netns.Main() }

// field is a cluster with certificates: a coordinator on the machine c and workers
// on others.
type field struct {
	t     *testing.T
	ctx   context.Context
	dir   string
	net   *netns.Switch
	hosts map[string]*fieldHost
	// flags of the coordinator.
	flags []string
	env   []string
}

// fieldHost is a machine, with the server that runs on it.
type fieldHost struct {
	*netns.Node
	pid    int
	joined bool
	flags  []string // of the worker
	env    []string // of the server
	// program is what the server runs.
	program string
}

const fieldAddr = "10.0.0.1:7480"

// newField makes the machines and starts the coordinator, whose flags these are.
func newField(ctx context.Context, t *testing.T, flags ...string) *field {
	t.Helper()
	if err := netns.Available(); err != nil {
		envtest.Missing(t, "what has to be survived happens to machines of the test:", err)
	}
	f := &field{t: t, ctx: ctx, dir: t.TempDir(), net: netns.NewSwitch(1), hosts: map[string]*fieldHost{}, flags: flags}
	f.env = append(os.Environ(), "XDG_CONFIG_HOME="+filepath.Join(f.dir, "config"))
	t.Cleanup(f.close)
	for n, name := range []string{"c", "w1", "w2"} {
		node, err := netns.Start(f.net, netns.Config{Name: name, Addr: netip.AddrFrom4([4]byte{10, 0, 0, byte(n + 1)})})
		if err != nil {
			t.Fatal(err)
		}
		f.hosts[name] = &fieldHost{Node: node, program: volley}
	}
	f.volley("coordinator", "init", "--data", f.path("c"), "--name", "c", "--advertise", fieldAddr)
	return f
}

func (f *field) close() {
	if c := f.hosts["c"]; c != nil {
		reportNodeJobs(f.t, c.Node, netns.Proc{Args: []string{volley}, Env: f.env, Dir: f.dir, Log: f.path("report")}, f.path("report"))
	}
	for name, h := range f.hosts {
		if err := h.Close(); err != nil {
			f.t.Logf("machine %s: %v", name, err)
		}
		if b, err := os.ReadFile(f.log(name)); err == nil && f.t.Failed() {
			f.t.Logf("%s:\n%s", name, b[max(0, len(b)-4000):])
		}
		if b, err := os.ReadFile(f.path(name, "supervisor", "log")); err == nil && f.t.Failed() {
			f.t.Logf("supervisor of %s:\n%s", name, b[max(0, len(b)-2000):])
		}
	}
	f.net.Close()
}

func (f *field) path(parts ...string) string {
	return filepath.Join(append([]string{f.dir}, parts...)...)
}
func (f *field) log(name string) string { return f.path(name + ".log") }

// read is a file of the field; empty: it is not there.
func (f *field) read(name string) string {
	f.t.Helper()
	b, err := os.ReadFile(f.path(name))
	if err != nil && !os.IsNotExist(err) {
		f.t.Fatal(err)
	}
	return string(b)
}

// lines are the whole lines of a file.
func (f *field) lines(name string) []string {
	f.t.Helper()
	text := f.read(name)
	before, _, ok := strings.CutLast(text, "\n")
	if !ok {
		return nil
	}
	return strings.Split(before, "\n")
}

func (f *field) write(name, text string) string {
	f.t.Helper()
	if err := os.WriteFile(f.path(name), []byte(text), 0o600); err != nil {
		f.t.Fatal(err)
	}
	return f.path(name)
}

func (f *field) until(what string, ok func() bool) {
	f.t.Helper()
	waittest.UntilContext(f.ctx, f.t, what, ok)
}

// runs runs a program on a machine to its end.
func (f *field) runs(on string, args ...string) (out string, code int) {
	f.t.Helper()
	log, err := os.CreateTemp(f.dir, "command")
	if err != nil {
		f.t.Fatal(err)
	}
	_ = log.Close()
	defer os.Remove(log.Name())
	h := f.hosts[on]
	pid, err := h.Start(netns.Proc{Args: args, Env: f.env, Dir: f.dir, Log: log.Name()})
	if err == nil {
		stop := context.AfterFunc(f.ctx, func() { _ = h.Signal(pid, syscall.SIGKILL) })
		code, err = h.Wait(pid)
		stop()
	}
	if err != nil {
		f.t.Fatal(err)
	}
	b, err := os.ReadFile(log.Name())
	if err != nil {
		f.t.Fatal(err)
	}
	return string(b), code
}

// volley is a command of the admin, on the machine of the coordinator.
func (f *field) volley(args ...string) string {
	f.t.Helper()
	out, code := f.runs("c", append([]string{volley}, args...)...)
	if code != 0 {
		f.t.Fatalf("volley %s: exit %d\n%s", strings.Join(args, " "), code, out)
	}
	return strings.TrimSpace(out)
}

func (f *field) serve(name string, args []string) {
	f.t.Helper()
	h := f.hosts[name]
	var err error
	if h.pid, err = h.Start(netns.Proc{Args: args, Env: append(append([]string{}, f.env...), h.env...), Dir: f.dir, Log: f.log(name)}); err != nil {
		f.t.Fatal(err)
	}
}

func (f *field) coordinator() {
	f.t.Helper()
	f.serve("c", append([]string{f.hosts["c"].program, "coordinator", "--data", f.path("c"), "--listen", fieldAddr}, f.flags...))
	f.until("the coordinator", func() bool {
		_, code := f.runs("c", volley, "ls")
		return code == 0
	})
}

// worker starts the worker of a machine; flags count at its first start.
func (f *field) worker(name string, flags ...string) {
	f.t.Helper()
	h := f.hosts[name]
	var join []string
	if !h.joined {
		h.joined, h.flags = true, append([]string{"--task-user", "none"}, flags...)
		token := f.volley("token", "create", "--role", "worker", "--name", name, "-o", "name")
		join = []string{"--name", name, "--join", fieldAddr, "--token", token}
	}
	f.serve(name, append(append([]string{h.program, "worker", "--notices", "none", "--data", f.path(name)}, h.flags...), join...))
}

// signal sends to the server of a machine alone.
func (f *field) signal(name string, s syscall.Signal) {
	f.t.Helper()
	if err := f.hosts[name].Signal(f.hosts[name].pid, s); err != nil {
		f.t.Fatal(err)
	}
}

// kill is kill -9 of the server of a machine, and waits for its end.
func (f *field) kill(name string) {
	f.t.Helper()
	f.signal(name, syscall.SIGKILL)
	if _, err := f.hosts[name].Wait(f.hosts[name].pid); err != nil {
		f.t.Fatal(err)
	}
}

// cut drops what goes from one machine to another, in that direction.
func (f *field) cut(from, to string) {
	f.net.Set(f.hosts[from].Addr(), f.hosts[to].Addr(), netns.Link{Drop: true})
}

// isolate cuts a machine off from all others.
func (f *field) isolate(name string) {
	for other := range f.hosts {
		if other != name {
			f.cut(name, other)
			f.cut(other, name)
		}
	}
}

func (f *field) submit(yaml string) string {
	f.t.Helper()
	return f.volley("submit", "-o", "name", f.write("job.yaml", yaml))
}

// job is what the coordinator says of a job.
func (f *field) job(id string) *volleyv1.Job {
	f.t.Helper()
	j := &volleyv1.Job{}
	text := f.volley("show", id, "-o", "json")
	var whole struct{ Job json.RawMessage }
	raw := []byte(text)
	if err := json.Unmarshal(raw, &whole); err == nil && whole.Job != nil {
		raw = whole.Job
	}
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(raw, j); err != nil {
		f.t.Fatalf("%v: %s", err, text)
	}
	return j
}

// beatsPerSecond is that of one task of a beating job. Each beat starts a process.
const beatsPerSecond = 4

// beating is a job of n tasks that run until the file of the name is there, each
// on a CPU of its own. They tell their start in NAME.starts, with the node and
// the lease, and that they live in NAME.beats.
func (f *field) beating(name string, n int) (id string, open func()) {
	f.t.Helper()
	id = f.submit(fmt.Sprintf(`name: %[2]s
array: %[3]d
run: |
  cd %[1]s
  echo "$VOLLEY_INDEX $VOLLEY_NODE $VOLLEY_LEASE" >> %[2]s.starts
  while [ ! -e %[2]s ]; do
    echo "$VOLLEY_INDEX $VOLLEY_NODE $VOLLEY_LEASE" >> %[2]s.beats
    sleep %[4]v
  done
  echo "$VOLLEY_INDEX $VOLLEY_NODE $VOLLEY_LEASE" >> %[2]s.ends
`, f.dir, name, n, 1.0/beatsPerSecond))
	f.until("the tasks of "+name, func() bool { return len(f.lines(name+".starts")) == n })
	for f.job(id).GetCounts().GetRunning() != uint64(n) {
		f.during(200 * time.Millisecond) // every look is a process
	}
	return id, func() { f.write(name, "") }
}

// short is a job of n tasks of some milliseconds, which tell their start.
func (f *field) short(name string, n int) string {
	f.t.Helper()
	return f.submit(fmt.Sprintf(`name: %[2]s
array: %[3]d
resources: {cpu: 0.5}
run: echo "$VOLLEY_INDEX $VOLLEY_NODE $VOLLEY_LEASE" >> %[1]s/%[2]s.starts; sleep %[4]v
`, f.dir, name, n, shortSeconds))
}

// succeeded waits for the end of a job, and checks that it has succeeded, that
// each index is recorded once, and how many attempts were lost.
func (f *field) succeeded(id string, n int, lost uint64) {
	f.t.Helper()
	f.volley("wait", id) // which fails when the job has
	j := f.job(id)
	if j.GetCounts().GetSucceeded() != uint64(n) || j.GetLostAttempts() != lost {
		f.t.Errorf("job: %v, want %d succeeded and %d lost attempts", j, n, lost)
	}
	seen := map[string]int{}
	for _, line := range strings.Split(f.volley("results", id, "-o", "csv"), "\n")[1:] {
		index, _, _ := strings.Cut(line, ",")
		seen[index]++
	}
	for i := range n {
		if seen[strconv.Itoa(i)] != 1 {
			f.t.Errorf("index %d is recorded %d times", i, seen[strconv.Itoa(i)])
		}
	}
}

// once checks that each of n indexes was started once.
func (f *field) once(name string, n int) {
	f.t.Helper()
	starts := map[string][]string{}
	for _, line := range f.lines(name + ".starts") {
		index, where, _ := strings.Cut(line, " ")
		starts[index] = append(starts[index], where)
	}
	for i := range n {
		if s := starts[strconv.Itoa(i)]; len(s) != 1 {
			f.t.Errorf("%s, index %d: started by %q", name, i, s)
		}
	}
}

// apart checks of the lines of a file, which are in the order of writing, that
// none of a lease comes after one of a later lease of the same index; up to so
// many excepted. It answers how many indexes had two.
func (f *field) apart(file string, except int) (twice int) {
	f.t.Helper()
	latest, first := map[int]int{}, map[int]int{}
	var bad []string
	for _, line := range f.lines(file) {
		var index, lease int
		var node string
		if _, err := fmt.Sscan(line, &index, &node, &lease); err != nil {
			f.t.Fatalf("%s: line %q: %v", file, line, err)
		}
		if _, seen := first[index]; !seen {
			first[index] = lease
		}
		if lease < latest[index] {
			bad = append(bad, line)
		}
		latest[index] = max(latest[index], lease)
	}
	for index, lease := range latest {
		if lease > first[index] {
			twice++
		}
	}
	if len(bad) > except {
		f.t.Errorf("%s: %d times an execution went on beside its repetition: %q", file, len(bad), bad[:min(len(bad), 10)])
	}
	return twice
}

// during lets time pass: what is tested is that nothing happens in it.
func (f *field) during(d time.Duration) {
	f.t.Helper()
	select {
	case <-time.After(d):
	case <-f.ctx.Done():
		f.t.Fatal(f.ctx.Err())
	}
}
