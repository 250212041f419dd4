// SPDX-License-Identifier: Apache-2.0

package batchscript

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"
)

func requestOf(t *testing.T, args string) Request {
	t.Helper()
	r, err := NewRequest(optionsOf(args))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestRequestHasPlainOptions(t *testing.T) {
	t.Parallel()
	args := "--job-name=n --partition=p --account=a --qos=q --constraint=c --comment=x --exclusive --output=o --error=e --input=i " +
		"--open-mode=append --chdir=d --export=NONE --hold --no-requeue --begin=noon --priority=7 --array=0-2%2"
	checkEqual(t, args, Request{
		Name: "n", Partition: "p", Account: "a", QOS: "q", Constraint: "c", Comment: "x", Exclusive: true, Output: "o", Error: "e", Input: "i",
		OpenMode: "append", Chdir: "d", Export: "NONE", Hold: true, NoRequeue: true, Begin: "noon", Priority: 7, Array: Array{Size: 3, AtOnce: 2},
		Nodes: 1, Ranks: 1, RanksPerNode: 1, CPUsPerRank: 1,
	}, requestOf(t, args))
	checkEqual(t, "--exclusive=user", false, requestOf(t, "--exclusive=user").Exclusive)
}

func TestRanksAndCPUs(t *testing.T) {
	t.Parallel()
	// Nodes, ranks, ranks on a node, CPUs of a rank.
	for args, want := range map[string][4]int{
		"--ntasks=4 --cpus-per-task=2":               {1, 4, 4, 2},
		"--nodes=2-4":                                {2, 2, 1, 1},
		"--nodes=2 --ntasks=5":                       {2, 5, 3, 1},
		"--nodes=4 --ntasks=2":                       {2, 2, 1, 1},
		"--nodes=2 --ntasks-per-node=3":              {2, 6, 3, 1},
		"--ntasks=8 --ntasks-per-node=2":             {4, 8, 2, 1},
		"--nodes=2-4 --ntasks=6 --ntasks-per-node=2": {3, 6, 2, 1},
		"--nodes=2 --ntasks=8 --ntasks-per-node=2":   {2, 8, 4, 1},
		"--ntasks=1 --ntasks-per-node=8":             {1, 1, 1, 1},
		"--gpus=2 --cpus-per-gpu=3":                  {1, 1, 1, 6},
		"--gpus=4 --gpus-per-task=2":                 {1, 2, 2, 1},
		"--gpus=8 --gpus-per-node=4":                 {2, 2, 1, 1},
		"--gres=gpu:2 --ntasks-per-gpu=2":            {1, 4, 4, 1},
		"--mincpus=4":                                {1, 1, 1, 4},
		"--tres-per-task=cpu=3":                      {1, 1, 1, 3},
	} {
		r := requestOf(t, args)
		checkEqual(t, args, want, [4]int{r.Nodes, r.Ranks, r.RanksPerNode, r.CPUsPerRank})
	}
}

func TestGPUs(t *testing.T) {
	t.Parallel()
	// GPUs of a node, of a rank, and their type.
	for args, want := range map[string]string{
		"--gres=gpu":                               "1 0 ",
		"--gres=gpu:0":                             "0 0 ",
		"--gres=none":                              "0 0 ",
		"--gres=scratch:9,gpu:2":                   "2 0 ",
		"--gres=gpu:a100:2":                        "2 0 a100",
		"--gres=gpu:2080ti":                        "1 0 2080ti",
		"--gres=gpu:1g.5gb:3":                      "3 0 1g.5gb",
		"--gpus=v100:3 --nodes=2":                  "2 0 v100",
		"--gpus-per-node=4":                        "4 0 ",
		"--gpus-per-task=2 --ntasks=3":             "6 2 ",
		"--tres-per-task=gres/gpu:a100=2":          "2 2 a100",
		"--gpus-per-socket=2 --sockets-per-node=2": "4 0 ",
		"--ntasks=4 --ntasks-per-gpu=2":            "2 0 ",
	} {
		r := requestOf(t, args)
		checkEqual(t, args, want, fmt.Sprintf("%d %d %s", r.GPUsPerNode, r.GPUsPerRank, r.GPUType))
	}
}

func TestMemory(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]int64{
		"--mem=4G": 4096, "--mem=4GB": 4096, "--mem=4gb": 4096, "--mem=4000": 4000, "--mem=0": 0, "--mem=1025K": 2, "--mem=1T": 1 << 20,
		"--mem-per-cpu=100 --nodes=2 --ntasks=4 --cpus-per-task=3": 600,
		"--mem-per-gpu=1G --gpus=2":                                2048,
	} {
		checkEqual(t, args, want, requestOf(t, args).MemoryPerNode)
	}
}

func TestTimeLimit(t *testing.T) {
	t.Parallel()
	for text, minutes := range map[string]time.Duration{
		"90": 90, "1:30": 2, "0:01": 1, "01:30:00": 90, "1-2": 1560, "1-2:03": 1563, "1-02:03:04": 1564, "0": 0, "UNLIMITED": 0, "infinite": 0, "-1": 0,
	} {
		checkEqual(t, text, minutes*time.Minute, requestOf(t, "--time="+text).Time)
	}
}

func TestWarningSignal(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]Signal{
		"USR1":        {syscall.SIGUSR1, time.Minute, false},
		"B:SIGTERM@5": {syscall.SIGTERM, 5 * time.Second, true},
		"R:B:2@0":     {syscall.SIGINT, 0, true},
		"R:usr2@120":  {syscall.SIGUSR2, 2 * time.Minute, false},
	} {
		checkEqual(t, text, &want, requestOf(t, "--signal="+text).Signal)
	}
}

func TestArray(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"7":                        "7-7",
		"0-9%0":                    "0-9",
		"[1-3]":                    "1-3",
		"1-10:2,20":                "1-9:2,20",
		"20,3,1,2,3":               "1-3,20",
		"5-20,1-10":                "1-20",
		"1-9:4,2-6:4":              "1-2,5-6,9",
		"3-4:5":                    "3-3",
		"0-4000000,1-4000000:3,17": "0-4000000",
		"0-6:2,3,":                 "0,2-4,6",
	} {
		checkEqual(t, text, want, requestOf(t, "--array="+text).Array.String())
	}
}

func TestDependencies(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"":                "",
		"afterok:17:18_3": "WHOLE 17,WHOLE 18_3",
		"17":              "ENDED 17",
		"afterok:17_*,18": "WHOLE 17,ENDED 18",
		"afterany:1,afternotok:2,after:3,aftercorr:4": "ENDED 1,FAILED 2,STARTED 3,N_TO_N 4",
		"singleton,afterok:1":                         "WHOLE 1,singleton",
	} {
		r := requestOf(t, "--dependency="+text)
		var got []string
		for _, d := range r.Dependencies {
			got = append(got, strings.TrimPrefix(d.GetType().String(), "DEPENDENCY_TYPE_")+" "+d.GetJobId())
		}
		if r.Singleton {
			got = append(got, "singleton")
		}
		checkEqual(t, text, want, strings.Join(got, ","))
	}
}

func TestErrorNamesOptionAndValue(t *testing.T) {
	t.Parallel()
	for arg := range strings.FieldsSeq(`
		--ntasks=0 --ntasks=$N --ntasks=99999999999999999999 --cpus-per-task=-1 --nodes=4-2 --nodes=x --ntasks-per-node=
		--mem=1.5G --mem=4X --mem= --mem=9999999999999T --gpus=a100 --gres=gpu:a100:x --gres=gpu: --gres=gpu:-1 --gres=gpu:$N
		--time=1h --time=1:2:3:4 --time= --time=999999999-0 --signal=NOPE --signal=X:USR1 --signal=USR1@65536 --signal=0
		--array= --array=3-1 --array=1-4000001 --array=1-9:0 --array=1-9%x --array=1-$N --array=0-4000000:2,1-4000000:3
		--dependency=afterok: --dependency=afterok --dependency=afterok:1?afterok:2 --dependency=before:1 --dependency=afterok:Submitted
		--dependency=after:1+5 --open-mode=x --begin=soon --priority=high --exclusive=yes`) {
		_, err := NewRequest(optionsOf(arg))
		checkError(t, arg, arg+": ", err)
	}
	for args, want := range map[string]string{
		"--mem=1 --mem-per-cpu=1":                   "--mem-per-cpu=1: it cannot be combined with --mem",
		"--cpus-per-task=1 --cpus-per-gpu=1":        "cannot be combined",
		"--nodes=9999999 --ntasks-per-node=9999999": "more than 16777216 tasks",
		"--ntasks=9999999 --gpus-per-task=9999999":  "more than 16777216 GPUs",
		"--ntasks=9999999 --cpus-per-task=9999999":  "more than 16777216 CPUs",
		"--ntasks=9999999 --mem-per-cpu=9999T":      "too much memory",
		"--container=bundle":                        "--container is not supported",
	} {
		_, err := NewRequest(optionsOf(args))
		checkError(t, args, want, err)
	}
}

func TestParseBegin(t *testing.T) {
	t.Parallel()
	zone := time.FixedZone("east", 3600)
	now := time.Date(2030, 6, 15, 13, 30, 0, 0, zone)
	for text, want := range map[string]string{
		"now":              "2030-06-15 13:30:00",
		"now+60":           "2030-06-15 13:31:00",
		"now+1hour":        "2030-06-15 14:30:00",
		"now+2days":        "2030-06-17 13:30:00",
		"16:00":            "2030-06-15 16:00:00",
		"4:05:06 PM":       "2030-06-15 16:05:06",
		"9am":              "2030-06-16 09:00:00",
		"noon":             "2030-06-16 12:00:00",
		"midnight":         "2030-06-16 00:00:00",
		"teatime":          "2030-06-15 16:00:00",
		"tomorrow":         "2030-06-16 00:00:00",
		"tomorrow 8:00":    "2030-06-16 08:00:00",
		"2031-01-20":       "2031-01-20 00:00:00",
		"2031-01-20T12:34": "2031-01-20 12:34:00",
		"07/04/31-10:00":   "2031-07-04 10:00:00",
		"0704":             "2030-07-04 00:00:00",
		"01/02":            "2031-01-02 00:00:00",
	} {
		got, err := ParseBegin(text, now)
		checkEqual(t, text, nil, err)
		checkEqual(t, text, want, got.In(zone).Format(time.DateTime))
	}
	for _, text := range []string{"", "now+", "now+1year", "now+99999999999weeks", "now5", "25:00", "2030-13-01"} {
		_, err := ParseBegin(text, now)
		checkError(t, text, "want a time", err)
	}
}
