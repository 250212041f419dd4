// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestWorkAreaRules(t *testing.T) {
	t.Parallel()
	seen := map[string]bool{}
	for _, tt := range []struct{ script, text, expanded, want string }{
		{"cd $S/run && make", "$S/run", "/s/run", "entered"},
		{`pushd "${S}/run" > /dev/null`, "${S}/run", "/s/run", "entered"},
		{"A=$S/run\nB=$A\ncd ${B}", "$S/run", "/s/run", "entered"},
		{"# cd $S/run\nls $S/run", "$S/run", "/s/run", ""},
		{"cd $S/run; cat $S/reads", "$S/reads", "/s/reads", ""},
		{"mkdir -p $S/a $S/b", "$S/b", "/s/b", "made-or-cache"},
		{"export HF_HOME=$S/hf", "$S/hf", "/s/hf", "made-or-cache"},
		{"train --cache-dir $S/c", "$S/c", "/s/c", "made-or-cache"},
		{"train --network $S/c", "$S/c", "/s/c", ""},
		{"", "$S/job_$SLURM_JOB_ID/a", "/s/job_*/a", "of-one-run"},
		{"", "$S/$SLURM_ARRAY_TASK_ID.txt", "/s/*.txt", ""},
		{"", "$SCRATCH", "/s", "whole-storage"},
		{"", "${WORK}/$SAMPLE/", "/w/*/", "whole-storage"},
		{"", "/scratch/${USER}", "/scratch/ada", "whole-storage"},
		{"", "$SCRATCH/$SAMPLE", "/s/a", ""},
		{"", "$SCRATCH/homework", "/s/homework", ""},
		{"", "$DATA_DIR", "/data", ""},
	} {
		got := workAreaCase{tt.text, tt.expanded, findScriptFolders(tt.script)}.findRule()
		if got != tt.want {
			t.Errorf("%s in %q: got the rule %q, want %q", tt.text, tt.script, got, tt.want)
		}
		seen[got] = true
	}
	for _, rule := range workAreaRules {
		if !seen[rule.name] {
			t.Errorf("no row has the rule %s", rule.name)
		}
	}
}

func TestWorkAreasAreNotWatched(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, file, script, want string }{
		{"entered", "job.sbatch", "cd $SCRATCH\necho done", ""},
		{"files in it", "job.sbatch", "cd $SCRATCH/reads\ncat a.txt missing.txt $UNKNOWN ../other", "/reads/a.txt"},
		{"pattern in it", "job.sbatch", "cd $SCRATCH; cat reads/${SLURM_ARRAY_TASK_ID}.txt .", "/reads/*.txt"},
		{"spelled out", "job.sbatch", "cd DATA/reads; cat b.txt", "/reads/b.txt"},
		{"target of a copy", "job.sh", "#SBATCH -t 5\ncp $SCRATCH/reads/a.txt $SCRATCH", "/reads/a.txt"},
		{"folder of data", "job.sbatch", "train --data $SCRATCH/reads", "/reads"},
		{"spelled out in a program", "job.sh", "cd DATA/reads; make", "/reads"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			data := tree(t, map[string]string{"reads/a.txt": "", "reads/b.txt": "", "other/c.txt": ""})
			dir := tree(t, map[string]string{"job.yaml": "command: [bash, " + tt.file + "]", tt.file: strings.ReplaceAll(tt.script, "DATA", data)})
			shell := map[string]string{"SCRATCH": data}
			l, err := Load(t.Context(), filepath.Join(dir, "job.yaml"), Options{
				Getenv:        func(name string) (string, bool) { return shell[name], shell[name] != "" },
				FindSlurmPool: func(context.Context, string) *SlurmPool { return &SlurmPool{IsNew: true} },
			})
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, w := range l.Spec.GetProvenance().GetWatched() {
				if below, ok := strings.CutPrefix(w.GetPath(), data); ok {
					got = append(got, below)
				}
			}
			if !slices.Equal(got, strings.Fields(tt.want)) {
				t.Errorf("watched below $SCRATCH: %q, want %q", got, tt.want)
			}
		})
	}
}
