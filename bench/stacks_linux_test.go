// SPDX-License-Identifier: Apache-2.0

package bench

import (
	"fmt"
	"log/slog"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/embedded"
	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// BenchmarkStacks runs `volley why --stacks` for 64 Python ranks on one worker, each 40 calls deep.
func BenchmarkStacks(b *testing.B) {
	const ranks = 64
	const program = "import time\ndef hang(): time.sleep(3600)\ndef call(n): call(n - 1) if n else hang()\ncall(37)"
	bin := volley(b)
	dir := b.TempDir()
	in, err := embedded.Open(b.Context(), embedded.Config{
		Dir: filepath.Join(dir, ".volley"), Worker: true, Version: "bench", Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		b.Fatal(err)
	}
	defer in.Close()
	r, err := in.Client().Submit(b.Context(), client.Submission{Spec: &volleyv1.JobSpec{
		Name: "hang", Command: []string{"python3", "-c", program}, SubmitDir: dir,
		MultiNode: &volleyv1.MultiNode{Nodes: 1, RanksPerNode: ranks}, Resources: &volleyv1.Resources{CpuMilli: 10},
	}})
	if err != nil {
		b.Fatal(err)
	}
	showsAllRanks := func() bool {
		cmd := exec.CommandContext(b.Context(), bin, "why", r.GetJobId(), "--stacks")
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if err != nil {
			b.Fatalf("%v: %s", err, out)
		}
		return strings.Contains(string(out), fmt.Sprintf("\nranks 0-%d on", ranks-1)) && strings.Contains(string(out), "in hang")
	}
	waittest.UntilContext(waittest.Context(b), b, "the start of all ranks", showsAllRanks)
	for b.Loop() {
		if !showsAllRanks() {
			b.Fatal("stacks are missing")
		}
	}
}
