// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/sharding"
)

func TestEditionTable(t *testing.T) {
	t.Parallel()
	var rows strings.Builder
	for _, row := range editionRows {
		fmt.Fprintf(&rows, "%s=%s\n", row.key, row.value)
	}
	golden(t, "testdata/edition-2027.yaml", rows.String())
}

func TestEditionExpandsToOrdinarySettings(t *testing.T) {
	t.Parallel()
	const ranks = "command: [a]\nmultiNode: {nodes: 2}\n"
	const table = "command: [a]\nmap: {over: '*.go'}\nresults: {to: /t"
	for job, want := range map[string]string{
		"run: a":                "shellEnv loginEnv errexit submit.reuse submit.start",
		"run: a\nimage: alpine": "errexit submit.reuse submit.start",
		"run: a\nerrexit: false\nshellEnv: false\nloginEnv: false\nsubmit: {start: false}": "submit.reuse",
		ranks:                            "shellEnv loginEnv multiNode.shareFiles submit.reuse submit.start",
		ranks + "checkpoint: {dir: out}": "shellEnv loginEnv multiNode.shareFiles submit.reuse submit.start",
		ranks + "checkpoint: {dir: out, ranks: own}": "shellEnv loginEnv submit.reuse submit.start",
		ranks + "checkpoint: {}":                     "shellEnv loginEnv submit.reuse submit.start",
		ranks + "workdir: .":                         "shellEnv loginEnv submit.reuse submit.start",
		table + "}":                                  "shellEnv loginEnv submit.reuse submit.start",
		table + ", writer: tasks}":                   "shellEnv loginEnv results.compact submit.reuse submit.start",
		"command: [a]\nproxy: {a.test: llm}":         "shellEnv loginEnv renewAnswers submit.reuse submit.start",
		"steps: {a: {run: a, edition: null}}":        "submit.reuse submit.start",

		"steps: {a: {run: a}}\nbudget: 5":                         "cleanupAtBudget submit.reuse submit.start",
		"steps: {a: {run: a}}\nbudget: 5\ncleanupAtBudget: false": "submit.reuse submit.start",
		"run: a\nbudget: 5":                                       "shellEnv loginEnv errexit submit.reuse submit.start",
		"run: a\nmap: {over: a.csv, grow: {maxRecords: 9}}":       "shellEnv loginEnv errexit map.grow.incremental submit.reuse submit.start",
	} {
		file, err := parse("job.yaml", []byte(job+"\nedition: '2027'"), Options{})
		if err != nil {
			t.Fatal(err)
		}
		var keys, set []string
		for _, s := range file.doc.ofEdition {
			set = append(set, s.Key+"="+s.Value)
			if !strings.HasPrefix(s.Key, "warnings.") && !strings.HasPrefix(s.Key, "outputs.") && !slices.Contains([]string{"spareLoaders", "reuse.byContent"}, s.Key) {
				keys = append(keys, s.Key)
			}
		}
		if got := strings.Join(keys, " "); got != want {
			t.Errorf("%q: got %s, want %s", job, got, want)
		}
		if file.steps != nil {
			continue
		}
		if byHand, err := parse("job.yaml", []byte(job), Options{Set: set}); err != nil || !proto.Equal(byHand.Spec, file.Spec) {
			t.Errorf("%q: the settings give another job than the edition: %v", job, err)
		}
	}
}

func TestEditionLetsJobsFillTheirLimits(t *testing.T) {
	t.Parallel()
	const search = "sweep: {sampler: tpe, points: 9, params: {x: {float: [0, 1]}}}\nmetric: {name: m, goal: min}\n"
	for job, want := range map[string]bool{
		strings.Replace(search, "tpe", "gp", 1) + "limits: [api]": false,
		"array: 9":                                          false,
		"limits: [api]":                                     false,
		"array: 9\nlimits: [api]":                           true,
		"array: 9\nrate: 5/1s\nconcurrency: 20":             true,
		"map: {over: '*.go'}\nproxy: {'*': web}":            true,
		"array: 9\nenv: {VOLLEY_UPSTREAM_API: 'http://a'}":  true,
		"array: 9\nlimits: [api]\nresources: {memory: 1GB}": true,
		"array: 9\nlimits: [api]\nresources: {cpu: 1}":      false,
		"array: 9\nlimits: [api]\nresources: {gpu: 1}":      false,
		"array: 9\nresources: {cpu: Auto}":                  true,
		search + "limits: [api]":                            false,
	} {
		file, err := parse("job.yaml", []byte("run: a\nedition: 2027\n"+job), Options{})
		if err != nil {
			t.Errorf("%q: %v", job, err)
		} else if got := file.Spec.GetResources().GetAutoCpu(); got != want {
			t.Errorf("%q: cpu is auto: %v, want %v", job, got, want)
		}
	}
}

func TestOtherEditionsAreRefused(t *testing.T) {
	t.Parallel()
	for _, value := range []string{"2028", "true", "[2027]", "2026\nsteps: {a: {}}"} {
		if _, err := parse("job.yaml", []byte("run: a\nedition: "+value), Options{}); !strings.Contains(fmt.Sprint(err), "edition must be 2027") {
			t.Errorf("%q: %v", value, err)
		}
	}
}

func TestEditionKeepsJobsValid(t *testing.T) {
	t.Parallel()
	for _, path := range goldenFiles(t, "good", 25) {
		src, err := readJobFile(path)
		if err == nil {
			_, err = parse(path, src, Options{DefaultEdition: Edition})
		}
		if err != nil {
			t.Error(err)
		}
	}
}

// optionsWithEdition takes the variables as NAME=VALUE with spaces between them.
func optionsWithEdition(shell, edition string) Options {
	o := optionsWithShell(shell)
	o.DefaultEdition = edition
	return o
}

func loadJobIn(t *testing.T, dir string, o Options) *Loaded {
	t.Helper()
	l, err := Load(t.Context(), filepath.Join(dir, "job.yaml"), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Close)
	return l
}

func TestEditionChangesOnlyWhatTasksNotice(t *testing.T) {
	t.Parallel()
	const (
		sweep  = "run: python train.py {args}\nsweep: {params: {depth: [1, 2]}}\n"
		first  = "LR=1 API_TOKEN=a WANDB_API_KEY=a SSH_AUTH_SOCK=/a PWD=/a OLDPWD=/a SHLVL=1 RANK=1 HF_HUB_OFFLINE=0"
		second = "LR=2 API_TOKEN=b WANDB_API_KEY=b SSH_AUTH_SOCK=/b PWD=/b OLDPWD=/b SHLVL=2 RANK=2 HF_HUB_OFFLINE=1"
	)
	for _, tt := range []struct {
		job, program             string
		byEdition, bySecondShell bool
	}{
		{sweep, "import wandb", false, false},
		{sweep, "import os; os.environ['LR']", true, true},
		{sweep, "import os; os.system('fit $LR')", true, true},
		{sweep, "import transformers", true, true},
		{sweep, "import os; os.getenv('API_TOKEN')", true, false},
		{sweep, "import os; os.getenv('UNSET')", false, false},
		{sweep + "shellEnv: [LR]", "", false, true},
		{sweep + "env: {LR: 3}", "import os; os.environ['LR']", false, false},
		{sweep + "placement: {pool: lab}", "import os; os.environ['LR']", false, false},
		{"run: echo $SSH_AUTH_SOCK $PWD $OLDPWD $SHLVL $RANK", "", false, false},
		{"command: [printenv, LR]", "", true, true},
		{"run: echo $((2 * LR))", "", true, true},
		{"run: prepare; train", "", true, false},
		{"run: prepare; train\nerrexit: false", "", false, false},
		{sweep + "multiNode: {nodes: 2}", "", false, false},
		{sweep + "multiNode: {nodes: 2, ranksPerNode: 2}", "", true, false},
		{sweep + "multiNode: {nodes: 2}\ncheckpoint: {dir: out}", "", true, false},
		{sweep + "multiNode: {nodes: 2}\ncheckpoint: {dir: out}", "save(os.environ['VOLLEY_CHECKPOINT_DIR']); commit()", false, false},
	} {
		dir := tree(t, map[string]string{"job.yaml": tt.job, "train.py": tt.program})
		identify := func(shell, edition string) sharding.ID {
			spec := loadJobIn(t, dir, optionsWithEdition(shell, edition)).Spec
			spec.MultiNode = sharding.RanksForReuse(spec, nil)
			return sharding.JobIdentity(spec)
		}
		id := identify(first, Edition)
		if got := id != identify(first, ""); got != tt.byEdition {
			t.Errorf("%q, %q: changed by the edition: %t", tt.job, tt.program, got)
		}
		if got := id != identify(second, Edition); got != tt.bySecondShell {
			t.Errorf("%q, %q: changed by the second shell: %t", tt.job, tt.program, got)
		}
	}
}

func TestEditionEndsOnlyUntrueWarnings(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{"job.yaml": `steps: {a: {run: "prepare $LR\ntrain"}}`})
	o := optionsWithEdition("LR=1", Edition)
	if l := loadJobIn(t, dir, o); len(l.Warnings) > 0 || !l.Steps[0].GetsShell {
		t.Errorf("on this machine: %v", l.Warnings)
	}
	o.Remote = true
	if l := loadJobIn(t, dir, o); !finding.VariablesNotSent.IsIn(l.Warnings) || l.Steps[0].GetsShell {
		t.Errorf("on a cluster: %v", l.Warnings)
	}
}

func TestDefinitionKeepsItsEdition(t *testing.T) {
	t.Parallel()
	o := optionsWithEdition("LR=1", Edition)
	o.Register = true
	d := loadJobIn(t, tree(t, map[string]string{"job.yaml": "run: a $LR; b\nwarnings: error"}), o).Definition
	o.Set = []string{"warnings.unnamed=ignore"}
	l, err := LoadDefinition(t.Context(), d, nil, o)
	if err != nil {
		t.Fatal(err)
	}
	got := []any{l.Spec.GetRun(), formatRules(l.Spec), l.GetsShell, l.Submit.Start, len(d.GetSpec().GetEnv()), len(l.Spec.GetEnv())}
	if want := []any{"set -e; a $LR; b", "[unnamed] [] [all]", true, true, 0, 1}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
