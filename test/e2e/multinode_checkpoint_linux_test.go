// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/buildtest"
	"github.com/volley-batch/volley/internal/testing/netns"
)

// TestMultiNodeMoves: of four machines, one has its agent replaced under the ranks of the heat
// example, and two go, one after the other. Each time all ranks are stopped, save the same step, and go on from there on the
// machines that are left, at last with a rank less. The result is that of a run that nothing
// has happened to, to the last bit.
func TestMultiNodeMoves(t *testing.T) {
	t.Parallel()
	f := newField(bounded(t), t)
	for n, name := range []string{"w3", "w4"} {
		node, err := netns.Start(f.net, netns.Config{Name: name, Addr: netip.AddrFrom4([4]byte{10, 0, 0, byte(n + 4)})})
		if err != nil {
			t.Fatal(err)
		}
		f.hosts[name] = &fieldHost{Node: node, program: volley}
	}
	f.coordinatorAndStore()
	if err := buildtest.Build(t.Context(), f.path("heat"), "examples/heat"); err != nil {
		t.Fatal(err)
	}
	for _, w := range []string{"w1", "w2", "w3", "w4"} {
		f.worker(w, "--cpus", "1", "--store", f.path("store"))
	}
	f.until("the workers", func() bool { return strings.Count(f.volley("nodes"), "READY") == 4 })

	// It takes as long at either size, so that it outlasts the faults.
	steps, every, pause := sized("3000", "12000"), sized(75, 300), sized("5ms", "1ms")
	id := f.submit(fmt.Sprintf(`name: heat
run: |
  echo "$VOLLEY_NODE" > %s/at.$VOLLEY_ATTEMPT.$RANK
  exec %s --steps %s --every %d --pause %s
multiNode: {nodes: {min: 2, max: 3}}
checkpoint: {}
`, f.dir, f.path("heat"), steps, every, pause))
	saved := regexp.MustCompile(`(?m)^\S+ +(\d+) `)
	number := func() string {
		m := saved.FindAllStringSubmatch(f.volley("checkpoint", "ls", id, "--store", f.path("store")), -1)
		if len(m) == 0 {
			return ""
		}
		return m[len(m)-1][1]
	}
	// The agent of a rank is replaced, and the next one saves with the others.
	f.until("the first checkpoint", func() bool { return number() != "" })
	replaced := strings.TrimSpace(f.read("at.1.2"))
	f.kill(replaced)
	f.worker(replaced)
	f.until("the workers", func() bool { return strings.Count(f.volley("nodes"), "READY") == 4 })
	for attempt := 1; attempt <= 2; attempt++ {
		before := number()
		f.until("another checkpoint", func() bool { return number() != before })
		f.volley("node", "preempt", strings.TrimSpace(f.read(fmt.Sprintf("at.%d.1", attempt))), "--in", "100s")
		f.until("the next attempt", func() bool { return f.read(fmt.Sprintf("at.%d.0", attempt+1)) != "" })
	}
	f.volley("wait", id)

	at := func(attempt int, what string) (steps []string) {
		for _, m := range regexp.MustCompile(what+` step (\d+)`).FindAllStringSubmatch(f.volley("logs", id, "--attempt", fmt.Sprint(attempt)), -1) {
			steps = append(steps, m[1])
		}
		return steps
	}
	for attempt, ranks := range []int{3, 3, 2} {
		begun := at(attempt+1, "begins at")
		if len(begun) != ranks || len(slices.Compact(begun)) != 1 {
			t.Errorf("attempt %d: the ranks have begun at steps %v, want %d at the same", attempt+1, begun, ranks)
		}
		if attempt == 0 {
			continue
		}
		if stopped := at(attempt, "stopped at"); len(stopped) != 3 || stopped[0] != begun[0] {
			t.Errorf("attempt %d begins at step %s; the ranks before were stopped at %v", attempt+1, begun[0], stopped)
		}
	}
	if out := f.volley("show", id+"#0", "-o", "json"); strings.Count(out, "Stopped: Host EC2 (instance w") != 2 {
		t.Errorf("the attempts have other reasons:\n%s", out)
	}

	alone := exec.CommandContext(t.Context(), f.path("heat"), "--steps", steps)
	alone.Dir = t.TempDir()
	alone.Env = append(os.Environ(), "RANK=0", "WORLD_SIZE=1", "MASTER_PORT=0")
	if out, err := alone.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	want, err := os.ReadFile(filepath.Join(alone.Dir, "results.json"))
	if err != nil {
		t.Fatal(err)
	}
	sum := regexp.MustCompile(`[0-9a-f]{64}`)
	if got := f.volley("results", id, "-o", "csv"); sum.FindString(got) != sum.FindString(string(want)) || sum.FindString(got) == "" {
		t.Errorf("the result differs from that of a run in one piece:\n%s\n%s", got, want)
	}

	// What has been saved can be fetched: all of it, or of one rank.
	f.volley("checkpoint", "get", id, f.path("all"), "--store", f.path("store"))
	f.volley("checkpoint", "get", id+"#1", f.path("one"), "--store", f.path("store"))
	if a, b := f.read("all/1/piece"), f.read("one/piece"); a == "" || a != b || f.read("all/2/piece") != "" {
		t.Errorf("of rank 1 there are %d bytes, alone %d", len(a), len(b))
	}
}
