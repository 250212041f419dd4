// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/buildtest"
	"github.com/volley-batch/volley/internal/testing/netns"
)

// TestMultiNodeMoves: of four machines, one has its agent replaced under the ranks of the heat
// example, and two go, one after the other. Each time all ranks are stopped, save the same step, and go on from there on the
// machines that are left, at last with a rank less. The result is that of a run that nothing
// has happened to, to the last bit.
func TestMultiNodeMoves(t *testing.T) {
	t.Parallel()
	f := newField(bounded(t), t, awaitsRestart)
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

	// Only the third attempt has an end, so the job outlasts the faults however slowly they come.
	const every = 75
	id := f.submit(fmt.Sprintf(`name: heat
run: |
  echo "$VOLLEY_NODE" > %[1]s/at.$VOLLEY_ATTEMPT.$RANK
  steps=1000000000
  if [ $VOLLEY_ATTEMPT = 3 ]; then
    until [ -s %[1]s/steps ]; do sleep 0.2; done
    steps=$(cat %[1]s/steps)
  fi
  exec %[1]s/heat --steps $steps --every %[2]d --pause 5ms
multiNode: {nodes: {min: 2, max: 3}}
checkpoint: {}
`, f.dir, every))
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
	hostOf := func(attempt, rank int) string {
		return strings.TrimSpace(f.read(fmt.Sprintf("at.%d.%d", attempt, rank)))
	}
	// The ranks tell each other of a stop, and that is faster than the link between two machines.
	preemptWithSlowLink := func(attempt int, from, to string) {
		before := number()
		f.until("another checkpoint", func() bool { return number() != before })
		f.net.Set(f.hosts[from].Addr(), f.hosts[to].Addr(), netns.Link{Delay: 300 * time.Millisecond})
		f.volley("node", "preempt", hostOf(attempt, 1), "--in", "100s")
		f.until("the next attempt", func() bool { return hostOf(attempt+1, 0) != "" })
		f.net.Set(f.hosts[from].Addr(), f.hosts[to].Addr(), netns.Link{})
	}
	preemptWithSlowLink(1, hostOf(1, 1), "c")
	preemptWithSlowLink(2, "c", hostOf(2, 0))

	at := func(attempt int, what string) (steps []string) {
		for _, m := range regexp.MustCompile(what+` step (\d+)`).FindAllStringSubmatch(f.volley("logs", id, "--attempt", fmt.Sprint(attempt)), -1) {
			steps = append(steps, m[1])
		}
		return steps
	}
	reached, err := strconv.Atoi(cmp.Or(at(2, "stopped at")...))
	if err != nil {
		t.Fatalf("the step at which attempt 2 has stopped: %v", err)
	}
	steps := strconv.Itoa(reached + every*sized(2, 40))
	f.write("steps", steps)
	f.volley("wait", id)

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
	// Rank 0 may have exited before its worker knew why, and then shows its exit code.
	if out := f.volley("show", id+"#1", "-o", "json"); strings.Count(out, "Host EC2 (instance w") != 2 {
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
