// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/envtest"
	"github.com/volley-batch/volley/internal/testing/netns"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// rankNodes are machines with a network each: a coordinator, which is the user's as
// well, and workers. They share the directory that they see as /mnt, as machines
// share a file server, and nothing else: there is no sshd, and no key.
type rankNodes struct {
	t    *testing.T
	dir  string // here, what is multiNodeShare there
	net  *netns.Switch
	all  map[string]*netns.Node
	pids map[string]int // of the servers
	runs int
}

const (
	multiNodeShare = "/mnt"
	multiNodePort  = "7480"
	// multiNodeGPUs is a file for --fake-gpus, with three.
	multiNodeGPUs = multiNodeShare + "/gpus.yaml"
	// multiNodePatience bounds every wait: beyond it something hangs. Four interpreters
	// that load PyTorch on a busy machine take their time.
	multiNodePatience = 10 * time.Minute
	systemPath        = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
)

// needPython skips a test whose Python module of Debian is not there.
func needPython(t *testing.T, module, pkg string) {
	t.Helper()
	cmd := exec.Command("/usr/bin/python3", "-c", "import importlib.util, sys; sys.exit(not importlib.util.find_spec(sys.argv[1]))", module)
	cmd.Env = []string{systemPath}
	if err := cmd.Run(); err != nil {
		envtest.Missing(t, "there is no "+pkg+": `make deps` installs it")
	}
}

// newRankNodes boots a coordinator and so many workers, the first of them with more flags.
func newRankNodes(t *testing.T, workers int, flags ...[]string) *rankNodes {
	t.Helper()
	if err := netns.Available(); err != nil {
		envtest.Missing(t, err)
	}
	// Tasks run as users of their own; a place for temporary files is another one
	// for them.
	dir, err := os.MkdirTemp("/var", "volley-gang-")
	if err != nil {
		dir = t.TempDir()
	} else {
		t.Cleanup(func() { _ = os.RemoveAll(dir) })
	}
	must(t, os.Chmod(dir, 0o755))
	g := &rankNodes{t: t, dir: dir, net: netns.NewSwitch(1), all: map[string]*netns.Node{}, pids: map[string]int{}}
	t.Cleanup(func() {
		if t.Failed() {
			g.report()
		}
		for _, n := range g.all {
			_ = n.Close()
		}
		g.net.Close()
	})
	for _, d := range []string{"bin", "log", "config"} {
		must(t, os.Mkdir(filepath.Join(dir, d), 0o755))
	}
	must(t, os.Mkdir(filepath.Join(dir, "shared"), 0o777))
	must(t, os.Chmod(filepath.Join(dir, "shared"), 0o777))
	must(t, os.WriteFile(filepath.Join(dir, "gpus.yaml"), []byte("devices: [{count: 3, name: NVIDIA H200, memory: 141GiB}]\n"), 0o644))
	program, err := os.ReadFile(volley)
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, "bin", "volley"), program, 0o755))
	names := []string{"c"}
	for i := range workers {
		names = append(names, fmt.Sprintf("w%d", i+1))
	}
	for i, name := range names {
		n, err := netns.Start(g.net, netns.Config{
			Name: name, Addr: netip.MustParseAddr(fmt.Sprintf("10.0.0.%d", i+1)), Binds: []netns.Bind{{From: dir, To: multiNodeShare}},
		})
		must(t, err)
		g.all[name] = n
	}
	addr := "10.0.0.1:" + multiNodePort
	g.must("c", "coordinator", "init", "--data", multiNodeShare+"/c", "--name", "c", "--advertise", addr, "--context", "gang")
	g.serve("c", "coordinator", "--data", multiNodeShare+"/c", "--listen", addr)
	flags = append(flags, make([][]string, workers)...)
	for i, name := range names[1:] {
		token := ""
		waittest.Until(t, "token for "+name, func() bool {
			out, code := g.run("c", "token", "create", "-o", "name", "--role", "worker", "--name", name)
			token = strings.TrimSpace(out)
			return code == 0
		})
		g.worker(name, append(flags[i], "--token", token)...)
	}
	waittest.Until(t, "workers", func() bool {
		out, code := g.run("c", "nodes", "-o", "json")
		return code == 0 && strings.Count(out, `"READY"`)+strings.Count(out, `NODE_STATUS_READY`)+strings.Count(out, `"ready"`) >= workers
	})
	return g
}

// worker starts one.
func (g *rankNodes) worker(name string, more ...string) {
	g.t.Helper()
	args := append([]string{"worker", "--notices", "none", "--data", multiNodeShare + "/" + name, "--name", name, "--cpus", "2", "--join", "10.0.0.1:" + multiNodePort}, more...)
	if os.Geteuid() != 0 {
		args = append(args, "--task-user", "none") // a node of an ordinary user has one user id
	}
	g.serve(name, args...)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (g *rankNodes) env(node string) []string {
	home := multiNodeShare + "/config/" + node
	return []string{systemPath, "HOME=" + home, "XDG_CONFIG_HOME=" + home}
}

// serve starts a server.
func (g *rankNodes) serve(node string, args ...string) int {
	g.t.Helper()
	pid, err := g.all[node].Start(netns.Proc{Args: append([]string{multiNodeShare + "/bin/volley"}, args...), Env: g.env(node), Log: multiNodeShare + "/log/" + node})
	must(g.t, err)
	g.pids[node] = pid
	return pid
}

// run runs a command to its end.
func (g *rankNodes) run(node string, args ...string) (string, int) {
	g.t.Helper()
	g.runs++
	log := fmt.Sprintf("/log/run-%d", g.runs)
	pid, err := g.all[node].Start(netns.Proc{Args: append([]string{multiNodeShare + "/bin/volley"}, args...), Env: g.env(node), Dir: multiNodeShare + "/shared", Log: multiNodeShare + log})
	must(g.t, err)
	hang := time.AfterFunc(multiNodePatience, func() { _ = g.all[node].Signal(pid, syscall.SIGKILL) })
	defer hang.Stop()
	code, err := g.all[node].Wait(pid)
	must(g.t, err)
	out, err := os.ReadFile(g.dir + log)
	must(g.t, err)
	return string(out), code
}

func (g *rankNodes) must(node string, args ...string) string {
	g.t.Helper()
	out, code := g.run(node, args...)
	if code != 0 {
		g.t.Fatalf("%s: volley %s: exit %d\n%s", node, strings.Join(args, " "), code, out)
	}
	return out
}

// file puts a file into the directory that all see.
func (g *rankNodes) file(name, text string) string {
	g.t.Helper()
	must(g.t, os.WriteFile(filepath.Join(g.dir, "shared", name), []byte(text), 0o755))
	return multiNodeShare + "/shared/" + name
}

// report prints the jobs and what the servers have said.
func (g *rankNodes) report() {
	if c := g.all["c"]; c != nil {
		program := netns.Proc{Args: []string{multiNodeShare + "/bin/volley"}, Env: g.env("c"), Log: multiNodeShare + "/log/report"}
		reportNodeJobs(g.t, c, program, g.dir+"/log/report")
	}
	for name := range g.all {
		b, err := os.ReadFile(filepath.Join(g.dir, "log", name))
		if err != nil {
			continue
		}
		lines := strings.Split(string(b), "\n")
		g.t.Logf("%s:\n%s", name, strings.Join(lines[max(0, len(lines)-40):], "\n"))
	}
}
