// SPDX-License-Identifier: Apache-2.0

package batchscript

import (
	"slices"
	"strings"
	"testing"
)

var (
	plainTask = Task{JobID: "17", Name: "a%j", User: "ann", Node: "n1.site", SubmitDir: "/w", NodeFile: "/nodes", Step: -1}
	arrayTask = Task{JobID: "10162045", ArrayJobID: "17", Name: "a", Node: "n1", IsArray: true, Index: 13, FirstIndex: 1, LastIndex: 19, IndexStep: 2, NodeIndex: 1, Rank: 3, Step: 2}
)

func TestExpandPattern(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ pattern, plain, ofArray string }{
		{"%A_%a", "17_4294967294", "17_13"},
		{"%j %J %s", "17 17 batch", "10162045 10162045.2 2"},
		{"%N %n %t %u %x", "n1 0 0 ann a%j", "n1 1 3  a"},
		{"%4A %03t %9N %b", "0017 000 n1 4", "0017 003 n1 3"},
		{"%99999999999999999999A", "0000000017", "0000000017"},
		{"%%j %%%A %z 5%", "%j %17 %z 5%", "%j %17 %z 5%"},
		{`%j\%a\\`, `%j%a\`, `%j%a\`},
	} {
		checkEqual(t, c.pattern, c.plain, ExpandPattern(c.pattern, plainTask))
		checkEqual(t, c.pattern, c.ofArray, ExpandPattern(c.pattern, arrayTask))
	}
}

func TestDefaultOutput(t *testing.T) {
	t.Parallel()
	for scheduler, want := range map[string]string{slurm: "slurm-17.out slurm-17_13.out", pbs: "a%j.o17 a.o17.13", lsf: "17.out 17.13.out"} {
		checkEqual(t, scheduler, want, ExpandPattern(DefaultOutput(scheduler, false), plainTask)+" "+ExpandPattern(DefaultOutput(scheduler, true), arrayTask))
	}
}

func TestTaskJobID(t *testing.T) {
	t.Parallel()
	checkEqual(t, "17_13", 10162045, TaskJobID(17, 13))
	for id, want := range map[uint64][]any{10162045: {uint64(17), uint64(13), true}, 9999999: {uint64(0), uint64(0), false}} {
		job, index, ok := SplitTaskJobID(id)
		checkEqual(t, "SplitTaskJobID", want, []any{job, index, ok})
	}
}

func TestTaskJobIDsAreShortAndDistinct(t *testing.T) {
	t.Parallel()
	for _, job := range []uint64{1, 430, maxJobOfShortIDs, maxJobOfShortIDs + 1, 9_999_999} {
		for _, index := range []uint64{0, 9999, 10_000, maxArrayIndex} {
			id := TaskJobID(job, index)
			gotJob, gotIndex, _ := SplitTaskJobID(id)
			checkEqual(t, "SplitTaskJobID", []uint64{job, index}, []uint64{gotJob, gotIndex})
			if isShort := job <= maxJobOfShortIDs && index < 10_000; isShort && id >= 1<<31 {
				t.Errorf("%d_%d has the id %d, which is no seed", job, index, id)
			}
		}
	}
}

func TestSchedulerVariables(t *testing.T) {
	t.Parallel()
	r := requestOf(t, "--ntasks=2 --cpus-per-task=3 --time=2")
	checkEqual(t, "Slurm", nil, SchedulerVariables(slurm, r, plainTask))
	for _, c := range []struct {
		scheduler string
		task      Task
		want      string
	}{
		{pbs, plainTask, "PBS_JOBID=17,PBS_O_WORKDIR=/w,PBS_NODEFILE=/nodes,NCPUS=6,PBS_WALLTIME=120"},
		{pbs, arrayTask, "PBS_JOBID=17[13],PBS_ARRAY_INDEX=13,PBS_ARRAYID=13"},
		{gridEngine, plainTask, "JOB_ID=17,SGE_TASK_ID=undefined,SGE_O_WORKDIR=/w,NSLOTS=6"},
		{gridEngine, arrayTask, "JOB_ID=17,SGE_TASK_ID=13,SGE_TASK_FIRST=1,SGE_TASK_LAST=19,SGE_TASK_STEPSIZE=2"},
		{lsf, plainTask, "LSB_JOBID=17,LSB_JOBINDEX=0,LS_SUBCWD=/w,LSB_DJOB_NUMPROC=6"},
		{lsf, arrayTask, "LSB_JOBID=17,LSB_JOBINDEX=13,LSB_JOBNAME=a[13],LSB_MCPU_HOSTS=n1 6,LSB_HOSTS=n1 n1 n1 n1 n1 n1"},
	} {
		got := SchedulerVariables(c.scheduler, r, c.task)
		for want := range strings.SplitSeq(c.want, ",") {
			if !slices.Contains(got, want) {
				t.Errorf("%s is not among %q", want, got)
			}
		}
	}
}
