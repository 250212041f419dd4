// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/shellenv"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func TestDefaultsTable(t *testing.T) {
	t.Parallel()
	var rows strings.Builder
	for _, row := range defaultRows {
		fmt.Fprintf(&rows, "%s=%s\n", row.key, row.value)
	}
	golden(t, "testdata/defaults.yaml", rows.String())
}

// listAddedDefaults returns the rows that the loader has added to a job.
func listAddedDefaults(root *node) (added []defaultRow) {
	for _, row := range defaultRows {
		n := root
		for key := range strings.SplitSeq(row.key, ".") {
			n = n.get(key)
		}
		if n.isDefault() {
			added = append(added, row)
		}
	}
	return added
}

func TestDefaultsAreOrdinarySettings(t *testing.T) {
	t.Parallel()
	const ranks = "command: [a]\nmultiNode: {nodes: 2}\n"
	const table = "command: [a]\nmap: {over: '*.go'}\nresults: {to: /t"
	for job, want := range map[string]string{
		"run: a":                "shellEnv loginEnv errexit submit.reuse",
		"run: a\nimage: alpine": "errexit submit.reuse",
		"run: a\nerrexit: false\nshellEnv: false\nloginEnv: false\nsubmit: {reuse: false}": "",
		ranks:                            "shellEnv loginEnv multiNode.shareFiles submit.reuse",
		ranks + "checkpoint: {dir: out}": "shellEnv loginEnv multiNode.shareFiles submit.reuse",
		ranks + "checkpoint: {dir: out, ranks: own}": "shellEnv loginEnv submit.reuse",
		ranks + "checkpoint: {}":                     "shellEnv loginEnv submit.reuse",
		ranks + "workdir: .":                         "shellEnv loginEnv submit.reuse",
		table + "}":                                  "shellEnv loginEnv submit.reuse",
		table + ", writer: tasks}":                   "shellEnv loginEnv results.compact submit.reuse",
		"command: [a]\nproxy: {a.test: llm}":         "shellEnv loginEnv renewAnswers submit.reuse",
	} {
		file, err := parse("job.yaml", []byte(job), Options{})
		if err != nil {
			t.Fatal(err)
		}
		var keys, set []string
		for _, row := range listAddedDefaults(file.doc.root) {
			set = append(set, row.key+"="+row.value)
			if top, _, _ := strings.Cut(row.key, "."); !slices.Contains([]string{"warnings", "outputs", "reuse"}, top) {
				keys = append(keys, row.key)
			}
		}
		if got := strings.Join(keys, " "); got != want {
			t.Errorf("%q: got %s, want %s", job, got, want)
		}
		if byHand, err := parse("job.yaml", []byte(job), Options{Set: set}); err != nil || !proto.Equal(byHand.Spec, file.Spec) {
			t.Errorf("%q: the settings give another job than the defaults: %v", job, err)
		}
	}
}

func TestKeysThatAreAlwaysOn(t *testing.T) {
	t.Parallel()
	const flow = "steps: {a: {run: a}}\nbudget: 5"
	for _, tt := range []struct {
		key, job string
		isOn     func(*volleyv1.JobSpec) bool
	}{
		{"spareLoaders", "run: a", (*volleyv1.JobSpec).GetSpareLoaders},
		{"submit.start", "run: a", nil},
		{"submit.start", flow, nil},
		{"cleanupAtBudget", flow, func(s *volleyv1.JobSpec) bool { return s.GetFlow().GetCleanupAtBudget() }},
		{"map.grow.incremental", "run: a\nmap: {over: a.csv, grow: {maxRecords: 9}}", func(s *volleyv1.JobSpec) bool {
			return s.GetSpace().GetMap().GetGrow().GetIncremental()
		}},
	} {
		plain, err := parse("job.yaml", []byte(tt.job), Options{})
		if err != nil {
			t.Fatal(err)
		}
		if tt.isOn != nil && !tt.isOn(plain.Spec) {
			t.Errorf("%s is off", tt.key)
		}
		if on, err := parse("job.yaml", []byte(tt.job), Options{Set: []string{tt.key + "=true"}}); err != nil || !proto.Equal(on.Spec, plain.Spec) {
			t.Errorf("%s=true changes the job: %v", tt.key, err)
		}
		_, err = parse("job.yaml", []byte(tt.job), Options{Set: []string{tt.key + "=false"}})
		if text := fmt.Sprint(err); !strings.Contains(text, tt.key+" cannot be turned off") || !strings.Contains(text, "remove it, and ") {
			t.Errorf("%s=false: %v", tt.key, err)
		}
	}
}

func TestRuleMayNameARetiredKind(t *testing.T) {
	t.Parallel()
	if _, err := parse("job.yaml", []byte("run: a\nwarnings: {unchecked-command: ignore}"), Options{}); err != nil {
		t.Error(err)
	}
}

func TestJobsFillTheirLimitsByDefault(t *testing.T) {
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
		file, err := parse("job.yaml", []byte("run: a\n"+job), Options{})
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

func TestEditionChangesNoJob(t *testing.T) {
	t.Parallel()
	examples, _ := filepath.Glob("../../../examples/*/*.yaml")
	compared := 0
	for _, path := range append(goldenFiles(t, "good", 25), examples...) {
		src, err := readJobFile(path)
		if err != nil {
			t.Fatal(err)
		}
		without, err := parse(path, src, Options{})
		if err != nil {
			continue // the examples have configuration files too
		}
		with, err := parse(path, src, Options{Set: []string{"edition=2027"}})
		if err != nil || !proto.Equal(with.Spec, without.Spec) {
			t.Errorf("%s: the edition changes the job: %v", path, err)
		}
		compared++
	}
	if compared < 50 {
		t.Errorf("only %d jobs were compared", compared)
	}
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

// A job that was stored without the defaults keeps its results, unless one of them can have changed what it does.
func TestDefaultsChangeOnlyWhatTasksNotice(t *testing.T) {
	t.Parallel()
	const (
		sweep  = "run: python train.py {args}\nsweep: {params: {depth: [1, 2]}}\n"
		first  = "LR=1 API_TOKEN=a WANDB_API_KEY=a SSH_AUTH_SOCK=/a PWD=/a OLDPWD=/a SHLVL=1 RANK=1 HF_HUB_OFFLINE=0"
		second = "LR=2 API_TOKEN=b WANDB_API_KEY=b SSH_AUTH_SOCK=/b PWD=/b OLDPWD=/b SHLVL=2 RANK=2 HF_HUB_OFFLINE=1"
	)
	for _, tt := range []struct {
		job, program              string
		byDefaults, bySecondShell bool
	}{
		{sweep, "import wandb", false, false},
		{sweep, "import os; os.environ['LR']", true, true},
		{sweep, "import os; os.system('fit $LR')", true, true},
		{sweep, "import transformers", true, true},
		{sweep, "import os; os.getenv('API_TOKEN')", true, false},
		{sweep, "import os; os.getenv('UNSET')", false, false},
		{sweep + "shellEnv: [LR]", "", false, true},
		{sweep + "env: {LR: 3}", "import os; os.environ['LR']", false, false},
		{sweep + "placement: {pool: lab}", "import os; os.environ['LR']", true, true},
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
		turnedOff := []string{"shellEnv=false", "loginEnv=false", "errexit=false", "outputs.written=false", "reuse.byContent=false"}
		if strings.Contains(tt.job, "shellEnv") {
			turnedOff = turnedOff[1:]
		}
		if strings.Contains(tt.job, "multiNode") {
			turnedOff = append(turnedOff, "multiNode.shareFiles=false")
		}
		identify := func(shell string, settings ...string) sharding.ID {
			o := optionsWithShell(shell)
			o.Set = settings
			spec := loadJobIn(t, dir, o).Spec
			spec.MultiNode = sharding.RanksForReuse(spec, nil)
			return sharding.JobIdentity(spec)
		}
		id := identify(first)
		if got := id != identify(first, turnedOff...); got != tt.byDefaults {
			t.Errorf("%q, %q: changed by the defaults: %t", tt.job, tt.program, got)
		}
		if got := id != identify(second); got != tt.bySecondShell {
			t.Errorf("%q, %q: changed by the second shell: %t", tt.job, tt.program, got)
		}
	}
}

func TestDefaultsEndOnlyUntrueWarnings(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{"job.yaml": `steps: {a: {run: "prepare $LR\ntrain"}}`})
	o := optionsWithShell("LR=1")
	if l := loadJobIn(t, dir, o); len(l.Warnings) > 0 || !l.Steps[0].GetsShell {
		t.Errorf("on this machine: %v", l.Warnings)
	}
	o.Remote = true
	if l := loadJobIn(t, dir, o); len(l.Warnings) > 0 || l.Steps[0].GetsShell || !shellenv.IsGivenTo(l.Steps[0].Spec) {
		t.Errorf("on a cluster: %v", l.Warnings)
	}
}

func TestOtherMachinesGetOnlySettingsOfTheShell(t *testing.T) {
	t.Parallel()
	o := optionsWithShell("LR={a} SEED=1 SCRATCH=/scratch API_TOKEN=made-up-value UNREAD=1")
	o.Remote = true
	l := loadJobIn(t, tree(t, files{"job.yaml": "run: train $LR $SCRATCH $API_TOKEN\nshellEnv: [SEED]"}), o)
	if strings.Contains(fmt.Sprint(l.Spec.GetEnv()), "{a}") || !slices.Equal(shellenv.ListCounted(l.Spec), []string{"LR", "SEED"}) {
		t.Errorf("the job shows %v", l.Spec.GetEnv())
	}
	shellenv.AddSealed(l.Spec, "all")
	sealed, sent, err := shellenv.Split(l.Spec.GetSecrets()[0].GetValue())
	if err != nil || sealed != "all" || !slices.Equal(sent, []string{"LR={a}", "SEED=1"}) {
		t.Errorf("sent %q and %q, %v", sealed, sent, err)
	}
	if len(l.Warnings) != 1 || !strings.HasSuffix(l.Warnings[0].GetText(), "API_TOKEN (read by the command), SCRATCH (read by the command)") {
		t.Errorf("warnings: %v", l.Warnings)
	}
}

func TestOtherMachinesGetTheSettingsOfAFunction(t *testing.T) {
	t.Parallel()
	o := optionsWithShell("RUN_NAME=resnet50baselineRun2026a PGPASSWORD=made-up LAUNCHER=1")
	o.Remote = true
	l := loadJobIn(t, tree(t, files{
		"job.yaml":                 "run: $LAUNCHER python3 .volley-function/uses.py",
		".volley-function/uses.py": "def f(): return os.getenv('RUN_NAME'), os.environ.get('PGPASSWORD')",
	}), o)
	if sent := shellenv.ListCounted(l.Spec); !slices.Equal(sent, []string{"RUN_NAME"}) {
		t.Errorf("sent %q", sent)
	}
	if !strings.Contains(fmt.Sprint(l.Warnings), "PGPASSWORD") {
		t.Errorf("warnings: %v", l.Warnings)
	}
}

func TestDefinitionKeepsItsDefaults(t *testing.T) {
	t.Parallel()
	o := optionsWithShell("LR=1")
	o.Register = true
	d := loadJobIn(t, tree(t, map[string]string{"job.yaml": "run: a $LR; b\nwarnings: error"}), o).Definition
	o.Set = []string{"warnings.unnamed=ignore"}
	l, err := LoadDefinition(t.Context(), d, nil, o)
	if err != nil {
		t.Fatal(err)
	}
	got := []any{l.Spec.GetRun(), formatRules(l.Spec), l.GetsShell, len(d.GetSpec().GetEnv()), len(l.Spec.GetEnv())}
	if want := []any{"set -e; a $LR; b", "[unnamed] [] [all]", true, 0, 1}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
