// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/job/project"
)

func TestMentionRules(t *testing.T) {
	t.Parallel()
	folder := tree(t, map[string]string{"a.txt": ""})
	file := filepath.Join(folder, "a.txt")
	seen := map[string]bool{}
	for _, tt := range []struct{ command, path, want string }{
		{"touch <$S/done>", file, "written"},
		{`cp -r a "<$S/data>" 2> log`, folder, "target-of-copy"},
		{"mkdir -p <$S/data>", folder, "written"},
		{"docker run --rm image <$S/a.txt>", file, "files"},
		{"cp a <$S/b/> -v", folder, "target-of-copy"},
		{"rsync -a a <$S/b/> --delete --exclude '*.o'", folder, "target-of-copy"},
		{"cp -rt <$S/b> a", folder, "target-option"},
		{"tar xf a.tar -C <$S/b>", folder, "target-option"},
		{`tar -z -xf a.tgz --directory="<$S/b>" --strip-components 1`, folder, "target-option"},
		{"unzip a.zip -d <$S/data>", folder, "target-option"},
		{"tar czf x.tgz -C <$S/b> .", folder, "listed-or-copied"},
		{"cp -r <$S/a> b", folder, "listed-or-copied"},
		{"cat <$S/job_$SLURM_JOB_ID/a>", file, "of-one-run"},
		{"ls <$SCRATCH>", folder, "whole-storage"},
		{"ls </data/${USER}/>", folder, "whole-storage"},
		{"ls <$WORK/$UNKNOWN>", folder + "/*", "whole-storage"},
		{"ls <$WORK/$KNOWN>", folder, "listed-or-copied"},
		{"ls <$S/homework>", folder, "listed-or-copied"},
		{"train <$S/a.txt>", file, "files"},
		{"train --train-data=<$S/a>", folder, "called-data"},
		{"IN_DIR=<$S/a>", folder, "called-data"},
		{"train <$S/datasets/cifar>", folder, "called-data"},
		{"cd <$DATA_DIR>", folder, "called-data"},
		{"cd </data/runs>", folder, "other-folder"},
		{"df -h <$S/a>", folder, "other-folder"},
		{"HF_HOME=<$S/hf>", folder, "other-folder"},
		{"apptainer exec --bind <$S/a>:/mnt", folder, "other-folder"},
	} {
		before, rest, _ := strings.Cut(tt.command, "<")
		text, after, _ := strings.Cut(rest, ">")
		got := mention{project.Name{Text: text}, before, after, tt.path, pathMatches{[]string{tt.path}, isFolder(tt.path)}}.findRule().name
		if got != tt.want {
			t.Errorf("%s: got the rule %s, want %s", tt.command, got, tt.want)
		}
		seen[got] = true
	}
	for _, rule := range mentionRules {
		if !seen[rule.name] {
			t.Errorf("no row has the rule %s", rule.name)
		}
	}
}

// A `+` marks a path that is not indirect: releases have watched it too.
func TestIndirectPathsCountIfTheyAreRead(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, file, script, want string }{
		{"entered", "job.sbatch", "cd $SCRATCH\necho done", ""},
		{"files in it", "job.sbatch", "cd $SCRATCH/reads\ncat a.txt missing.txt $UNKNOWN . ../other", "/reads/a.txt"},
		{"in steps", "job.sbatch", "cd $SCRATCH && cd other; cat ../reads/a.txt; cd $UNKNOWN; cat c.txt", "/reads/a.txt"},
		{"pattern in it", "job.sbatch", "cd $SCRATCH; cat reads/*.txt", "/reads/*.txt"},
		{"file of each task", "job.sbatch", "cat $SCRATCH/reads/${SLURM_ARRAY_TASK_ID}.txt", "/reads/a.txt /reads/b.txt"},
		{"spelled out", "job.sbatch", "cd ROOT/reads; cat b.txt", "/reads/b.txt"},
		{"quotes", "job.sbatch", `cat "$SCRATCH"/reads/a.txt`, "/reads/a.txt"},
		{"default", "job.sbatch", "cat ${SCRATCH:-/tmp}/reads/a.txt", "/reads/a.txt"},
		{"assigned", "job.sbatch", "S=$SCRATCH\nexport WORKDIR=\"${S}/reads\"\ncat $WORKDIR/a.txt", "/reads/a.txt"},
		{"doubled", "job.sbatch", "A=x\n" + strings.Repeat("A=$A$A\n", 100), ""},
		{"target of a copy", "job.sh", "#SBATCH -t 5\ncp $SCRATCH/reads/a.txt $SCRATCH/other/", "/reads/a.txt"},
		{"written and read", "job.sbatch", "date > $SCRATCH/reads/a.txt; cat $SCRATCH/reads/a.txt", ""},
		{"folder of data", "job.sbatch", "train --out $SCRATCH/other --data \\\n $SCRATCH/reads", "/reads"},
		{"spelled out in a program", "job.sh", "#SBATCH -t 5\ncd ROOT/reads; make", "+/reads"},
		{"variable in the middle", "job.sh", "#SBATCH -t 5\ncat ROOT/$SAMPLE/a.txt $SCRATCH/other/c.txt", "+/*/a.txt /other/c.txt"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			root := tree(t, map[string]string{"reads/a.txt": "", "reads/b.txt": "", "other/c.txt": ""})
			dir := tree(t, map[string]string{"job.yaml": "command: [bash, " + tt.file + "]", tt.file: strings.ReplaceAll(tt.script, "ROOT", root)})
			shell := map[string]string{"SCRATCH": root, "SAMPLE": "reads"}
			l, err := Load(t.Context(), filepath.Join(dir, "job.yaml"), Options{
				Getenv:        func(name string) (string, bool) { return shell[name], shell[name] != "" },
				FindSlurmPool: func(context.Context, string) *SlurmPool { return &SlurmPool{IsNew: true} },
			})
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, w := range l.Spec.GetProvenance().GetWatched() {
				if below, ok := strings.CutPrefix(w.GetPath(), root); ok && w.GetIndirect() {
					got = append(got, below)
				} else if ok {
					got = append(got, "+"+below)
				}
			}
			if !slices.Equal(got, strings.Fields(tt.want)) {
				t.Errorf("watched below $SCRATCH: %q, want %q", got, tt.want)
			}
		})
	}
}
