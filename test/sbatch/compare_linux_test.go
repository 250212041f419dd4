// SPDX-License-Identifier: Apache-2.0

package sbatch

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/testing/buildtest"
)

func TestMain(m *testing.M) { os.Exit(buildtest.Run(m)) }

func TestScriptsEndAsUnderSlurm(t *testing.T) {
	program := filepath.Join(t.TempDir(), "volley")
	if err := buildtest.Build(t.Context(), program, "cmd/volley"); err != nil {
		t.Fatal(err)
	}
	examples := readExamples(t)
	var singleCalls, withTwoNodes []example
	for _, e := range examples {
		if asRun, ok := e.withVolleyRun(); ok {
			singleCalls = append(singleCalls, asRun)
		}
		if e.needsTwoNodes() {
			withTwoNodes = append(withTwoNodes, e)
		}
	}

	// The sites mostly wait, so all run at once. t.Parallel would allow one for each CPU.
	var slurm, withSbatch, withRun, onCluster map[string]outcome
	var sites sync.WaitGroup
	start := func(name string, run func(t *testing.T)) { sites.Go(func() { t.Run(name, run) }) }
	start("Slurm", func(t *testing.T) { slurm = startSlurm(t).runExamples(t, examples) })
	start("sbatch", func(t *testing.T) { withSbatch = startLaptop(t, program).runExamples(t, examples) })
	start("volley run", func(t *testing.T) { withRun = startLaptop(t, program).runExamples(t, singleCalls) })
	start("cluster", func(t *testing.T) { onCluster = startCluster(t, program).runExamples(t, withTwoNodes) })
	sites.Wait()
	if slurm == nil {
		t.Skip("there is nothing to compare with") // the subtest has failed, or says what is missing
	}

	for _, e := range examples {
		t.Run(e.name, func(t *testing.T) {
			want := slurm[e.name]
			if got := want.listEndStates(); !slices.Equal(got, e.endStates) {
				t.Fatalf("under Slurm the jobs end as %v, want %v\n%q", got, e.endStates, want.files)
			}
			for siteName, outcomes := range map[string]map[string]outcome{"sbatch": withSbatch, "volley run": withRun, "cluster": onCluster} {
				if got, ok := outcomes[e.name]; ok {
					compareOutcomes(t, siteName, want, got)
				}
			}
			if got, ok := onCluster[e.name]; ok && got.countNodes() != 2 {
				t.Errorf("the ranks have not run on both workers: %q", got.files)
			}
		})
	}
}

func compareOutcomes(t *testing.T, siteName string, slurm, volley outcome) {
	t.Helper()
	if diff := cmp.Diff(slurm.listStates(), volley.listStates()); diff != "" {
		t.Errorf("states (-Slurm +%s):\n%s", siteName, diff)
	}
	inSlurm, inVolley := matchJobIDs(slurm.jobs, volley.jobs)
	wantFiles := slurm.comparableFiles(inSlurm)
	gotFiles := volley.comparableFiles(inVolley)
	if diff := cmp.Diff(slices.Sorted(maps.Keys(wantFiles)), slices.Sorted(maps.Keys(gotFiles))); diff != "" {
		t.Errorf("files (-Slurm +%s):\n%s", siteName, diff)
	}
	for path, want := range wantFiles {
		got, ok := gotFiles[path]
		if strings.HasSuffix(path, ".env") {
			want = comparableVariables(want, leftOutVariables)
			got = comparableVariables(got, addedVariables)
		}
		if ok && got != want {
			t.Errorf("%s (-Slurm +%s):\n%s", path, siteName, cmp.Diff(strings.Split(want, "\n"), strings.Split(got, "\n")))
		}
	}
}
