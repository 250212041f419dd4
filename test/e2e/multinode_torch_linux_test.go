// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

const trainSteps = 40

// lossTolerance is by how much a loss may differ from that of one rank: the sums of
// gradients are in another order, in single precision.
const lossTolerance = 1e-4

// losses reads what a training has written; of a step that was repeated the last.
func losses(t *testing.T, text string) map[int]float64 {
	t.Helper()
	out := map[int]float64{}
	for line := range strings.Lines(text) {
		step, loss, _ := strings.Cut(strings.TrimSpace(line), " ")
		n, err := strconv.Atoi(step)
		must(t, err)
		out[n], err = strconv.ParseFloat(loss, 64)
		must(t, err)
	}
	return out
}

// TestTorch trains data-parallel with Debian's PyTorch and gloo: on several
// machines the loss is that of one with the same batches, also when a rank is killed
// on the way, which restarts all of them from the last checkpoint.
func TestTorch(t *testing.T) {
	t.Parallel()
	needPython(t, "torch", "python3-torch")
	nodes := sized(2, 4) // each rank takes seconds to import torch
	g := newRankNodes(t, nodes)
	program, err := os.ReadFile("../../examples/training/train.py")
	must(t, err)
	// What the example is told to read lies beside it.
	train := g.file("train.py", string(program))
	curve := map[string]map[int]float64{}
	for _, c := range []struct {
		name  string
		nodes int
		flags string
	}{
		{"one", 1, ""},
		{"many", nodes, fmt.Sprintf("--checkpoint %s/shared/many.pt --fail-at 25", multiNodeShare)},
	} {
		out := g.file(c.name+".losses", "")
		must(t, os.Chmod(g.dir+"/shared/"+c.name+".losses", 0o666))
		job := g.file(c.name+".yaml", fmt.Sprintf(`
name: %s
multiNode: {nodes: %d}
retry: {attempts: 2}
# The host names of these machines are in no name service.
env: {GLOO_SOCKET_IFNAME: eth0}
run: exec /usr/bin/python3 %s --steps %d --losses %s %s
`, c.name, c.nodes, train, trainSteps, out, c.flags))
		said, code := g.run("c", "run", job)
		logs, _ := g.run("c", "logs", c.name)
		if code != 0 {
			t.Fatalf("%s: exit %d\n%s\n%s", c.name, code, said, logs)
		}
		b, err := os.ReadFile(g.dir + "/shared/" + c.name + ".losses")
		must(t, err)
		curve[c.name] = losses(t, string(b))
		if n := len(curve[c.name]); n != trainSteps {
			t.Fatalf("%s: %d steps\n%s", c.name, n, logs)
		}
	}
	worst := 0.0
	for name, losses := range curve {
		for step, loss := range losses {
			diff := math.Abs(loss - curve["one"][step])
			worst = max(worst, diff)
			if diff > lossTolerance {
				t.Errorf("%s: the loss of step %d is %.6f, that of one rank %.6f", name, step, loss, curve["one"][step])
			}
		}
	}
	if first, last := curve["one"][0], curve["one"][trainSteps-1]; last > first/2 {
		t.Errorf("it has learned little: the loss was %.4f and is %.4f", first, last)
	}
	t.Logf("losses differ from those of one rank by %.1e at most", worst)
	// The example as it is.
	example, err := os.ReadFile("../../examples/training/train.yaml")
	must(t, err)
	g.file("train.yaml", string(example)+"env: {GLOO_SOCKET_IFNAME: eth0}\n")
	g.must("c", "run", "train.yaml")
	if logs := g.must("c", "logs", "training#0"); !strings.Contains(logs, "loss 0.") {
		t.Errorf("the example has said %q", logs)
	}
	// The second attempt has begun where the first had been saved, and the output of
	// both is kept for each rank.
	for rank := range nodes {
		id := fmt.Sprintf("many#%d", rank)
		for attempt, step := range []int{0, 20} {
			want := fmt.Sprintf("rank %d of %d begins at step %d", rank, nodes, step)
			if logs := g.must("c", "logs", id, "--attempt", strconv.Itoa(attempt+1)); !strings.Contains(logs, want) {
				t.Errorf("%s, attempt %d: %q, want %q", id, attempt+1, logs, want)
			}
		}
	}
	if why := g.must("c", "show", "many#0", "-o", "json"); !strings.Contains(why, "Stopped: rank 1 ended with exit code 137") {
		t.Errorf("rank 0 does not know of rank 1:\n%s", why)
	}
}

// TestTorchrunScript runs a script that was written for torchrun as two ranks on each of two nodes, of which
// one has a sandbox, and then under torchrun in one rank a node. See testdata/ddp.py for what it asserts.
func TestTorchrunScript(t *testing.T) {
	t.Parallel()
	needPython(t, "torch", "python3-torch")
	flags := []string{"--cpus", "3", "--fake-gpus", multiNodeGPUs}
	g := newRankNodes(t, 2, flags, append([]string{"--task-user", "none"}, flags...))
	program, err := os.ReadFile("testdata/ddp.py")
	must(t, err)
	script := g.file("ddp.py", string(program))
	submit := func(name, text string) {
		t.Helper()
		g.must("c", "submit", g.file(name+".yaml", "name: "+name+"\nenv: {GLOO_SOCKET_IFNAME: eth0}\n"+text))
	}
	check := func(name string, want ...string) {
		t.Helper()
		said, code := g.run("c", "wait", name)
		logs := g.must("c", "logs", name)
		for _, line := range want {
			if code != 0 || !strings.Contains(logs, line) {
				t.Fatalf("%s: exit %d, want %q\n%s\n%s", name, code, line, said, logs)
			}
		}
	}
	var gradients []string // the mean of the ranks' numbers
	for rank := range 4 {
		gradients = append(gradients, fmt.Sprintf("rank %d of 4: gradient 1.5", rank))
	}

	submit("ddp", "multiNode: {nodes: 2, ranksPerNode: 2}\nresources: {gpu: 1}\nrun: /usr/bin/python3 "+script+" "+multiNodeShare+"/shared\n")
	waittest.Until(t, "shared memory and sockets of both nodes", func() bool {
		names, err := filepath.Glob(g.dir + "/shared/*.name")
		must(t, err)
		if len(names) < 2 && strings.Contains(g.must("c", "show", "ddp", "-o", "json"), "FAILED") {
			check("ddp", gradients...)
		}
		return len(names) == 2
	})
	submit("other", `
multiNode: {nodes: 2}
resources: {gpu: 1}
run: |
  #!/usr/bin/python3
  import os, socket
  host = socket.gethostname()
  name = open("`+multiNodeShare+`/shared/" + host + ".name").read()
  memory = os.access("/dev/shm/" + name, os.R_OK)
  connected = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).connect_ex(b"\0" + name.encode()) == 0
  print(host, "memory", memory, "socket", connected)
`)
	sandboxed := "w1 memory False socket False"
	switch {
	case os.Geteuid() != 0:
		sandboxed = "w1 memory True socket True" // see rankNodes.worker
	case !hasLandlockScopes():
		sandboxed = "w1 memory False"
	}
	check("other", sandboxed, "w2 memory True socket True")
	g.file("go", "")
	check("ddp", gradients...)

	// Under Python 3.11, torchrun of PyTorch 1.13 (Debian 12) fails on the defaults of --redirects and --tee.
	submit("torchrun", `
multiNode: {nodes: 2}
resources: {cpu: 2, gpu: 2}
run: torchrun --redirects 1 --tee 1 --nnodes $VOLLEY_NODES --node_rank $NODE_RANK --nproc_per_node 2 --master_addr $MASTER_ADDR --master_port $MASTER_PORT `+script+"\n")
	check("torchrun", gradients...)
}

// hasLandlockScopes reports whether the kernel can keep abstract sockets apart, as the sandbox needs it: ABI 6,
// and its second erratum fixed.
func hasLandlockScopes() bool {
	abi, _, failed := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, 0, 0, unix.LANDLOCK_CREATE_RULESET_VERSION)
	fixed, _, unknown := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, 0, 0, unix.LANDLOCK_CREATE_RULESET_ERRATA)
	return failed == 0 && unknown == 0 && abi >= 6 && fixed&2 != 0
}
