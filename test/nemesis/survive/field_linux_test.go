// SPDX-License-Identifier: Apache-2.0

package survive

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore/s3test"
	"github.com/volley-batch/volley/internal/testing/envtest"
	"github.com/volley-batch/volley/internal/testing/netns"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// relayEnv makes a relay of this program: "PORT=SOCKET …". It brings what comes to ports of
// its machine to unix sockets, which other machines have in common with this test.
const relayEnv = "SURVIVE_RELAY"

func relay(config string) error {
	ended := make(chan error)
	for way := range strings.FieldsSeq(config) {
		port, socket, _ := strings.Cut(way, "=")
		l, err := net.Listen("tcp", ":"+port)
		if err != nil {
			return err
		}
		go func() {
			for {
				in, err := l.Accept()
				if err != nil {
					ended <- err
					return
				}
				go carry(in, socket)
			}
		}()
	}
	return <-ended
}

func carry(in net.Conn, socket string) {
	defer in.Close()
	out, err := net.Dial("unix", socket)
	if err != nil {
		return // the test has ended
	}
	defer out.Close()
	go func() {
		_, _ = io.Copy(out, in)
		_ = out.(*net.UnixConn).CloseWrite()
	}()
	_, _ = io.Copy(in, out)
}

// field is a cluster whose workers have a store by way of a proxy.
type field struct {
	t      *testing.T
	ctx    context.Context
	giveUp context.CancelFunc // ends ctx: nothing more can be proved
	dir    string
	volley string
	net    *netns.Switch
	store  *s3test.Server
	proxy  *proxy
	env    []string

	calm map[string]bool // jobs while which nothing was killed

	coordinator *server
	relay       *netns.Node
	workers     []*server
}

// server is a machine with a program that is killed and started again.
type server struct {
	*netns.Node
	f    *field
	args []string
	env  []string
	mu   sync.Mutex
	pid  int
}

// interval is from one checkpoint to the next of who does not say when.
const interval = time.Second

const (
	coordinatorAddr = "10.0.0.1:7480"
	relayAddr       = "10.0.0.2"
	bucket          = "volley"
)

// newField starts a cluster. Workers are named w1, w2, …, and join later.
func newField(ctx context.Context, t *testing.T, volley string, workers, cpus int, seed uint64, flags ...string) *field {
	t.Helper()
	if err := netns.Available(); err != nil {
		envtest.Missing(t, err)
	}
	f := &field{t: t, ctx: ctx, dir: t.TempDir(), volley: volley, net: netns.NewSwitch(seed), store: s3test.Start(t), calm: map[string]bool{}}
	t.Cleanup(f.net.Close)
	f.env = append(os.Environ(), "XDG_CONFIG_HOME="+f.path("config"), "AWS_ACCESS_KEY_ID="+s3test.AccessKey, "AWS_SECRET_ACCESS_KEY="+s3test.SecretKey)
	var err error
	if f.proxy, err = newProxy(f.store.Bucket(bucket), seed); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"notes", "logs", "s3", "gone"} {
		if err := os.Mkdir(f.path(name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	self, err := os.Executable()
	if err == nil { // a name by which its processes are found
		err = os.Symlink(self, f.path("train"))
	}
	if err != nil {
		t.Fatal(err)
	}
	clients := []string{collecting}
	for i := range workers {
		clients = append(clients, fmt.Sprint("w", i+1))
	}
	var ways []string
	for i, name := range clients {
		f.proxy.serve(t, name, f.path("s3", name))
		ways = append(ways, fmt.Sprintf("%d=%s", relayPort(i), f.path("s3", name)))
	}
	f.relay = f.node("s", relayAddr)
	if _, err := f.relay.Start(netns.Proc{Args: []string{"/proc/self/exe"}, Env: append(f.env, relayEnv+"="+strings.Join(ways, " ")), Log: f.path("logs", "relay")}); err != nil {
		t.Fatal(err)
	}
	f.coordinator = &server{f: f, Node: f.node("c", strings.TrimSuffix(coordinatorAddr, ":7480")), env: f.env}
	f.cli("coordinator", "init", "--data", f.path("c"), "--name", "c", "--advertise", coordinatorAddr)
	f.coordinator.args = append([]string{"coordinator", "--data", f.path("c"), "--listen", coordinatorAddr}, flags...)
	f.coordinator.start()
	f.until("the coordinator", func() bool { _, code := f.run(nil, "ls"); return code == 0 })
	for i, name := range clients[1:] {
		w := &server{f: f, Node: f.node(name, fmt.Sprint("10.0.0.", 11+i)), env: f.env}
		w.args = []string{
			"worker", "--data", f.path(name), "--name", name, "--cpus", fmt.Sprint(cpus), "--task-user", "none", "--http", "off",
			"--store", storeAt(i + 1), "--notices", "none", "--notice-file", f.path("gone", name),
		}
		f.workers = append(f.workers, w)
	}
	return f
}

func relayPort(client int) int { return 9000 + client }

func storeAt(client int) string {
	return "s3://" + bucket + "?region=us-east-1&endpoint=" + url.QueryEscape(fmt.Sprintf("http://%s:%d", relayAddr, relayPort(client)))
}

// join has the workers join the cluster.
func (f *field) join() {
	f.t.Helper()
	for _, w := range f.workers {
		args := w.args
		w.args = append(slices.Clip(args), "--join", coordinatorAddr, "--token", f.cli("token", "create", "--role", "worker", "--name", w.Name(), "-o", "name"))
		w.start()
		f.until(w.Name(), func() bool { return strings.Contains(f.cli("nodes"), w.Name()) })
		w.args = args
	}
}

func (f *field) node(name, addr string) *netns.Node {
	f.t.Helper()
	n, err := netns.Start(f.net, netns.Config{Name: name, Addr: netip.MustParseAddr(addr)})
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() {
		_ = n.Close() // it was killed
		if b, err := os.ReadFile(f.path("logs", name)); err == nil && f.t.Failed() {
			f.t.Logf("%s:\n%s", name, b[max(0, len(b)-6000):])
		}
	})
	return n
}

func (f *field) path(parts ...string) string {
	return filepath.Join(append([]string{f.dir}, parts...)...)
}

// run runs a command of volley on the coordinator's machine to its end.
func (f *field) run(env []string, args ...string) (out string, code int) {
	log, err := os.CreateTemp(f.dir, "command")
	if err != nil {
		f.t.Error(err)
		return "", -1
	}
	_ = log.Close()
	defer os.Remove(log.Name())
	n := f.coordinator.Node
	pid, err := n.Start(netns.Proc{Args: append([]string{f.volley}, args...), Env: append(slices.Clip(f.env), env...), Dir: f.dir, Log: log.Name()})
	if err == nil {
		stop := context.AfterFunc(f.ctx, func() { _ = n.Signal(pid, syscall.SIGKILL) })
		code, err = n.Wait(pid)
		stop()
	}
	if err != nil {
		f.t.Error(err)
		return "", -1
	}
	b, err := os.ReadFile(log.Name())
	if err != nil {
		f.t.Error(err)
	}
	return strings.TrimSpace(string(b)), code
}

// cli is run for what has to succeed.
func (f *field) cli(args ...string) string {
	f.t.Helper()
	out, code := f.run(nil, args...)
	if code != 0 {
		f.t.Fatalf("volley %s: exit %d\n%s", strings.Join(args, " "), code, out)
	}
	return out
}

func (f *field) until(what string, ok func() bool) {
	f.t.Helper()
	waittest.UntilContext(f.ctx, f.t, what, ok)
}

// work is an array of trainings.
type work struct {
	name     string
	tasks    int
	steps    uint64
	pause    time.Duration
	attempts int
}

// write makes the job file.
func (f *field) write(w work) (path string) {
	path = f.path(w.name + ".yaml")
	err := os.WriteFile(path, fmt.Appendf(nil, `name: %s
array: %d
command: [%s]
env: {%s: "%s %d %v"}
retry: {attempts: %d}
checkpoint: {every: %v, keep: 2}
grace: 10s
`, w.name, w.tasks, f.path("train"), trainEnv, f.path("notes"), w.steps, w.pause, w.attempts, interval), 0o600)
	if err != nil {
		f.t.Error(err)
	}
	return path
}

func (s *server) start() {
	s.mu.Lock()
	defer s.mu.Unlock()
	var err error
	if s.pid, err = s.Start(netns.Proc{Args: append([]string{s.f.volley}, s.args...), Env: s.env, Dir: s.f.dir, Log: s.f.path("logs", s.Name())}); err != nil {
		s.f.t.Error(err)
	}
}

// kill ends the program as kill -9 does, or with all everything on its machine, and waits
// until it is gone.
func (s *server) kill(all bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var err error
	if all {
		err = s.SignalAll(syscall.SIGKILL)
	} else {
		err = s.Signal(s.pid, syscall.SIGKILL)
	}
	if err == nil {
		_, err = s.Wait(s.pid)
	}
	if err != nil {
		s.f.t.Error(err)
	}
}

// running are the processes of a machine with that word in their arguments.
func (f *field) running(n *netns.Node, word string) (pids []int) {
	list, err := n.Processes()
	if err != nil {
		f.t.Error(err)
	}
	for _, p := range list {
		if slices.Contains(p.Args, word) {
			pids = append(pids, p.Pid)
		}
	}
	return pids
}

func (s *server) trainings() []int { return s.f.running(s.Node, s.f.path("train")) }

// killOne kills one of some processes, and reports whether there was one.
func (f *field) killOne(n *netns.Node, pids []int, r *rand.Rand) bool {
	if len(pids) == 0 {
		return false
	}
	if err := n.Signal(pids[r.IntN(len(pids))], syscall.SIGKILL); err != nil {
		f.t.Error(err)
	}
	return true
}

// link cuts or heals the way between two machines, in both directions.
func (f *field) link(a, b *netns.Node, cut bool) {
	f.net.Set(a.Addr(), b.Addr(), netns.Link{Drop: cut})
	f.net.Set(b.Addr(), a.Addr(), netns.Link{Drop: cut})
}
