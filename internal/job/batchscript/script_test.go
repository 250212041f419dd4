// SPDX-License-Identifier: Apache-2.0

package batchscript

import (
	"strings"
	"testing"
)

func TestReadSlurm(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, text   string
		want         Options
		untranslated []string
	}{
		{"several on a line", "#!/bin/sh\n\n  # note\n#SBATCH -n 2\t-t5 # --mem=1\n#SBATCH\n#SBATCH--hold", optionsOf("--ntasks=2 --time=5 --hold"), nil},
		{"no directives", "##SBATCH -n 2\n# SBATCH -n 3\n  #SBATCH -n 4\n#SBATCHED\n#SBATCH -t 1#note\n", optionsOf("--time=1"), nil},
		{"quotes", `#SBATCH -J "a #b" --comment='it"s' -o x\ y -e ""`, Options{"--job-name": "a #b", "--comment": `it"s`, "--output": "x y", "--error": ""}, nil},
		{"from a web page", "#SBATCH\u00a0-n 2\u00a0 -t5\n", optionsOf("--ntasks=2 --time=5"), nil},
		{"from Windows", "\ufeff#SBATCH -J a\r\n\r\n#SBATCH -n 2\r\n", optionsOf("--job-name=a --ntasks=2"), nil},
		{"after a command", "#SBATCH -n 2\nset -e\n#SBATCH --bogus\n", optionsOf("--ntasks=2"), []string{"#SBATCH --bogus"}},
		{"here-document", "#SBATCH -n 2\nsbatch <<'END'\n#SBATCH -n 3\nEND\n#SBATCH -n 4\n", optionsOf("--ntasks=2"), []string{"#SBATCH -n 4"}},
		{"Slurm wins", "#PBS -N a\n#$ -N b\n#SBATCH -n 2\n#BSUB -J c\n", optionsOf("--ntasks=2"), nil},
	} {
		got, err := Read(c.text)
		checkEqual(t, c.name, nil, err)
		checkEqual(t, c.name, Script{HasDirectives: true, Options: c.want, Untranslated: c.untranslated}, got)
	}
}

func TestReadRefuses(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"#!/bin/sh\n#SBATCH --tme=1":   `line 2: sbatch has no option "--tme": did you mean --time?`,
		"#SBATCH -J my job":            `line 1: "job" is no option`,
		"#SBATCH -J 'a":                "line 1: a quote is not closed",
		"#SBATCH -n\n#SBATCH -t 1":     "line 1: --ntasks needs a value",
		"#SBATCH -n 1\n#SBATCH hetjob": "line 2: heterogeneous",
		"#PBS -l walltime=soon":        "line 1: #PBS -l walltime=soon: want a time",
		"#PBS -l select=1:mem=lots":    "want an amount of memory",
		"#PBS -J 1-$N":                 "#PBS -J 1-$N: ",
		"#$ -pe smp":                   "#$ -pe needs a value",
		"#BSUB -n many":                "#BSUB -n many: want a whole number",
		"#BSUB -W 1:00:00":             "want MINUTES or HOURS:MINUTES",
	} {
		_, err := Read(text)
		checkError(t, text, want, err)
	}
}

func TestHasDirectives(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{
		"":                    false,
		"#SBATCH --bogus":     true,
		"#PBS -V":             true,
		"#BSUB -x":            true,
		"#$ -cwd\r\n":         true,
		"#$-cwd":              true,
		"#$ ls -l":            false,
		"#$ --------":         false,
		"#$Id: a.sh $":        false,
		"#PBS is a scheduler": false,
		"ls\n#SBATCH -n 2":    false,
		"ls\n#$ -cwd\n#$ -V":  false,
	} {
		checkEqual(t, text, want, HasDirectives(text))
	}
}

func TestInterpreter(t *testing.T) {
	t.Parallel()
	for text, want := range map[string][]string{
		"echo\n#!/bin/sh":         nil,
		"#!\n":                    nil,
		"\ufeff#!/bin/sh\r\n":     {"/bin/sh"},
		"#! /bin/bash\t -l -e \n": {"/bin/bash", "-l -e"},
	} {
		checkEqual(t, text, want, Interpreter(text))
	}
}

// translations have | between the lines of a script, and between the parts that are left untranslated.
var translations = []struct{ scheduler, lines, want, untranslated string }{
	{
		pbs, "#PBS -N a|#PBS -l select=2:ncpus=8:mpiprocs=4:mem=2gb:ngpus=1:arch=x|#PBS -l walltime=36:00:00,place=scatter:excl|#PBS -q long@srv -A acc -P proj",
		"--job-name=a --nodes=2 --ntasks-per-node=4 --cpus-per-task=2 --mem=2048M --gpus-per-node=1 --time=36:00:00 --exclusive --partition=long --account=acc --output=%x.o%j --error=%x.e%j",
		"#PBS -l arch=x",
	},
	{
		pbs, "#PBS -J 1-9:2|#PBS -W max_run_subjobs=2|#PBS -j oe|#PBS -o host:logs/^array_index^.100%|#PBS -S /bin/bash -V -v A=1,B -h -r n",
		"--array=1-9:2%2 --output=logs/%a.100%% --shell=/bin/bash --export=ALL,A=1,B --hold --no-requeue", "",
	},
	{
		pbs, "#PBS -t 0-3%2|#PBS -lnodes=2:ppn=4:gpus=1,mem=1gb,walltime=90|#PBS -o logs/ -e err -d /w|#PBS -m abe -M a@b",
		"--array=0-3%2 --nodes=2 --ntasks-per-node=4 --gpus-per-node=1 --mem=512M --time=0:01:30 --output=logs/%x.o%A-%a --error=err-%a --chdir=/w",
		"#PBS -m abe|#PBS -M a@b",
	},
	{
		pbs, "#PBS -W depend=afterok:17.srv:18[].srv,afterany:19[2],before:20|#PBS -l ncpus=4,pmem=100mb -j eo -e ${PBS_JOBID}.log|ls|#PBS -N late",
		"--dependency=afterok:17:18,afterany:19_2 --cpus-per-task=4 --mem-per-cpu=100M --output=%j.log", "#PBS -N late|#PBS -W depend=before:20",
	},
	{
		pbs, "#PBS -l select=ncpus=2 -l select=1:ncpus=2+4:ncpus=8 -o $HOME/log -e . -J 1-2",
		"--nodes=1 --cpus-per-task=2 --array=1-2 --output=%x.o%A.%a --error=./%x.e%A.%a", "#PBS -l select=1:ncpus=2+4:ncpus=8|#PBS -o $HOME/log",
	},
	{
		gridEngine, "#$ -cwd -V -N a|#$ -tc 2|#$ -t 1-10:3|#$ -j y|#$ -o logs/$JOB_NAME.$JOB_ID.$TASK_ID|#$ -pe smp 4-8|#$ -l h_rt=1::,mem_free=1G,h_vmem=1.5G,gpu=1,arch=x",
		"--export=ALL --job-name=a --array=1-10:3%2 --output=logs/%x.%A.%a --cpus-per-task=4 --time=1:00:00 --mem-per-cpu=1536M --gpus-per-node=1 --open-mode=append",
		"#$ -l arch=x",
	},
	{
		gridEngine, "#$ -S /bin/bash|#$ -pe orte 8 -q a.q@n1,b.q -P p -wd /w|set -e|#$ -hold_jid 17,align -hold_jid_ad 18 -notify -l exclusive",
		"--shell=/bin/bash --ntasks=8 --partition=a.q --account=p --chdir=/w --dependency=afterany:17,aftercorr:18 --exclusive --output=%x.o%j --error=%x.e%j --open-mode=append",
		"#$ -hold_jid align|#$ -notify",
	},
	{
		lsf, `#BSUB -J "a[1-9:2,20]%2"|#BSUB -o %J.%I.out|#BSUB -n 4 -W 1:30|#BSUB -R "select[mem>9] rusage[mem=2GB] span[hosts=1]"|#BSUB -gpu "num=2:mode=shared"`,
		"--job-name=a --array=1-9:2,20%2 --output=%A.%a.out --open-mode=append --cpus-per-task=4 --time=1:30:00 --mem-per-cpu=2048M --gpus-per-node=2",
		"#BSUB -R select[mem>9]|#BSUB -gpu mode=shared",
	},
	{
		lsf, `#BSUB -n8 -R"span[ptile=4]" -M 4000 -R rusage[mem=3000] -W 90|#BSUB -oo logs/ -eo logs/ -x -q q -P p -cwd /w -gpu -|#BSUB -w "done(1) && ended(2[3]) && 4[*]" -ext x`,
		"--ntasks=8 --ntasks-per-node=4 --mem=4000M --time=1:30:00 --output=logs/%j.out --error=logs/%j.err --open-mode=truncate --exclusive --partition=q --account=p " +
			"--chdir=/w --gpus-per-node=1 --dependency=afterok:1,afterany:2_3,aftercorr:4",
		"#BSUB -ext x",
	},
	{
		lsf, `#BSUB -J a -n 2 -R "affinity[core(4)] rusage[mem=400]" -w "done(1) && done(b)"`,
		"--job-name=a --ntasks=2 --cpus-per-task=4 --mem-per-cpu=100M --output=%j.out", `#BSUB -w "done(1) && done(b)"`,
	},
}

func TestReadOtherSchedulers(t *testing.T) {
	t.Parallel()
	for _, c := range translations {
		got, err := Read(strings.ReplaceAll(c.lines, "|", "\n"))
		checkEqual(t, c.lines, nil, err)
		checkEqual(t, c.lines, c.scheduler, got.Scheduler)
		checkEqual(t, c.lines, optionsOf(c.want), got.Options)
		checkEqual(t, c.lines, c.untranslated, strings.Join(got.Untranslated, "|"))
		_, err = NewRequest(got.Options)
		checkEqual(t, c.lines, nil, err)
	}
}

func FuzzRead(f *testing.F) {
	f.Add("#!/bin/sh\n#SBATCH -N2-4 -n 8 --gres=gpu:a:2 --mem-per-cpu=1G -a 1-9:2,4-30:3%2 -t 1-2 -b now+1hour\n#SBATCH -d afterok:1_2 --signal=B:USR1@5 -o %3a")
	for _, c := range translations {
		f.Add(strings.ReplaceAll(c.lines, "|", "\n"))
	}
	f.Fuzz(func(t *testing.T, text string) {
		script, err := Read(text)
		if err != nil {
			return
		}
		checkEqual(t, text, script.HasDirectives, HasDirectives(text))
		checkEqual(t, text, script.Options, ParseOptions(FormatOptions(script.Options)))
		r, err := NewRequest(script.Options)
		if err != nil {
			return
		}
		isPositive := min(r.Nodes, r.Ranks, r.RanksPerNode, r.CPUsPerRank) > 0 && min(int64(r.GPUsPerNode), r.MemoryPerNode, int64(r.Time)) >= 0
		if !isPositive || r.Nodes*r.RanksPerNode < r.Ranks {
			t.Errorf("%q asks for %+v", text, r)
		}
		if _, err := parseArray(r.Array.String()); r.Array.Size > 0 && err != nil {
			t.Errorf("%q has the array %v: %v", text, r.Array, err)
		}
		ExpandPattern(r.Output, Task{})
		SchedulerVariables(script.Scheduler, r, Task{})
	})
}
