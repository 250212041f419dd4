// SPDX-License-Identifier: Apache-2.0

package slurmface

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

var testNow = time.Date(2027, 1, 3, 13, 20, 0, 0, time.Local)

func newTestJob(j *volleyv1.Job, options ...string) *job {
	j.User = "ann"
	j.CreatedAt = testNow.Add(-time.Hour).UnixMilli()
	spec := &volleyv1.JobSpec{Workdir: "/work", BatchScript: &volleyv1.BatchScript{Options: options, Path: "/work/a.sh", Args: []string{"x"}}}
	if j.GetArray() {
		spec.Concurrency = 2
	}
	return newJob(&volleyv1.JobDetail{Job: j, Spec: spec})
}

// listTestRecords returns a running job, a failed task of an array, and the tasks of that which wait.
func listTestRecords() []*record {
	single := newTestJob(&volleyv1.Job{Id: "9", TimeoutMs: 600_000}, "--job-name=longername12", "--mem=4G", "--gres=gpu:2", "--cpus-per-task=3", "--partition=gpu")
	array := newTestJob(&volleyv1.Job{Id: "17", Array: true, Held: true}, "--job-name=a.sh", "--output=logs/%x-%a.out")
	started := testNow.Add(-65 * time.Second).UnixMilli()
	ended := &volleyv1.Attempt{Attempt: 2, StartedAt: started, DurationUs: 4e6, Node: "n2", ExitCode: new(int32(3)), PeakMemoryBytes: 1234 << 10, CpuMs: 1500}
	return []*record{
		newRecord(single, &volleyv1.Child{State: volleyv1.JobState_JOB_STATE_RUNNING, Attempts: []*volleyv1.Attempt{{Attempt: 1, StartedAt: started, Node: "n1"}}}, testNow),
		newRecord(array, &volleyv1.Child{Index: 3, State: volleyv1.JobState_JOB_STATE_FAILED, Attempts: []*volleyv1.Attempt{ended}}, testNow),
		{job: array, state: pending, index: 4, folded: sharding.NewSet(sharding.Run{First: 4, Count: 6}), now: testNow},
	}
}

func TestSqueueFormats(t *testing.T) {
	for args, want := range map[string]string{
		"": `
             JOBID PARTITION     NAME     USER ST       TIME  NODES NODELIST(REASON)
              17_3   default     a.sh      ann  F       0:04      1 (NonZeroExitCode)
        17_[4-9%2]   default     a.sh      ann PD       0:00      1 (JobHeldUser)
                 9       gpu longerna      ann  R       1:05      1 n1
`,
		`-S -i -o "%A",%K,%l,%L,%C,%m,%b,%e~100%%`: `
"JOBID",ARRAY_TASK_ID,TIME_LIMIT,TIME_LEFT,CPUS,MIN_MEMORY,TRES_PER_NODE,END_TIME 100%
"17",4-9%2,UNLIMITED,UNLIMITED,1,0,N/A,N/A 100%
"10162035",3,UNLIMITED,UNLIMITED,1,0,N/A,2027-01-03T13:18:59 100%
"9",N/A,10:00,8:55,3,4G,gres:gpu:2,2027-01-03T13:28:55 100%
`,
		"-S M -O jobid,name:.5,state:10|,exit_code:|,StdOut:": `
JOBID                NAMESTATE     |EXIT_CODE|STDOUT
17                   a.shPENDING   |0|/work/logs/a.sh-4294967294.out
10162035             a.shFAILED    |768|/work/logs/a.sh-3.out
9                   longeRUNNING   |0|/work/slurm-9.out
`,
		"-o %i~%h":  `error: the field %h of the format "%i %h" is not supported by Volley`,
		"-O burst":  `error: the field "burst" is not supported by Volley`,
		"--sort=ab": "error: --sort ab: want letters of --format, as in t,-i",
	} {
		t.Run(args, func(t *testing.T) {
			if diff := cmp.Diff(want, textOrError(printTestQueue(args))); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func printTestQueue(args string) (string, error) {
	line, err := parseTestLine(squeueOptions, args)
	if err != nil {
		return "", err
	}
	format, order, _ := chooseSqueueDefaults(line)
	columns, err := chooseLayout(squeueFields, line, "SQUEUE", format)
	if err != nil {
		return "", err
	}
	compare, err := parseOrder(order)
	if err != nil {
		return "", err
	}
	var out strings.Builder
	err = columns.print(&out, slices.SortedStableFunc(slices.Values(listTestRecords()), compare), true)
	return "\n" + out.String(), err
}

func TestSacctFormats(t *testing.T) {
	for args, want := range map[string]string{
		"": `
JobID           JobName  Partition    Account  AllocCPUS      State ExitCode $
------------ ---------- ---------- ---------- ---------- ---------- -------- $
9            longernam+        gpu                     3    RUNNING      0:0 $
9.batch           batch                                3    RUNNING      0:0 $
17_3               a.sh    default                     1     FAILED      3:0 $
17_3.batch        batch                                1     FAILED      3:0 $
17_[4-9%2]         a.sh    default                     1    PENDING      0:0 $
`,
		"-nXp -o jobidraw,nodelist,elapsed,timelimit,reqmem,end": `
9|n1|00:01:05|00:10:00|4G|Unknown|$
10162035|n2|00:00:04|UNLIMITED|0|2027-01-03T13:18:59|$
17|None assigned|00:00:00|UNLIMITED|0|Unknown|$
`,
		"-j 17.batch -P --units=M --delimiter=; -o JobID,MaxRSS -o TotalCPU,Restarts": `
JobID;MaxRSS;TotalCPU;Restarts$
9;;00:00:00;0$
17_3;;00:01.500;1$
17_3.batch;1.21M;00:01.500;$
17_[4-9%2];;00:00:00;0$
`,
		"-nX -o jobid%5,stat%-9": `
    9 RUNNING   $
 17_3 FAILED    $
17_[+ PENDING   $
`,
		"-o ConsumedEnergy": `error: Invalid field requested: "ConsumedEnergy": --helpformat lists those that Volley has`,
	} {
		t.Run(args, func(t *testing.T) {
			if diff := cmp.Diff(want, textOrError(printTestAccounts(args))); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// printTestAccounts shows the end of each line as $.
func printTestAccounts(args string) (string, error) {
	line, err := parseTestLine(sacctOptions, args)
	if err != nil {
		return "", err
	}
	ids, err := parseJobIDs(line.list("jobs"))
	if err != nil {
		return "", err
	}
	report, err := newReport(line)
	if err != nil {
		return "", err
	}
	var out strings.Builder
	err = report.print(&out, report.listRows(listTestRecords(), ids))
	return "\n" + strings.ReplaceAll(out.String(), "\n", "$\n"), err
}

func TestEndsOfTasks(t *testing.T) {
	for name, tt := range map[string]struct {
		status, detail string
		code           int32
		want           string
	}{
		"exit":       {why.Exited, "", 3, "FAILED NonZeroExitCode 3:0 3:0"},
		"signal":     {why.Exited, "", 139, "FAILED NonZeroExitCode 0:11 0:11"},
		"no start":   {why.NotStarted, "", 0, "FAILED JobLaunchFailure 1:0 1:0"},
		"time":       {why.TimedOut, "", 143, "TIMEOUT TimeLimit 0:0 0:15"},
		"memory":     {why.Exited, why.OutOfMemory, 137, "OUT_OF_MEMORY OutOfMemory 0:125 0:125"},
		"lost node":  {why.Host("n1"), "", 0, "NODE_FAIL NodeDown 0:0 0:0"},
		"dependency": {why.Dependency, "", 0, "CANCELLED DependencyNeverSatisfied 0:0 0:0"},
		"cancel":     {"not needed", why.Revoked, 143, "CANCELLED None 0:0 0:15"},
	} {
		// The other tasks have ended in their own way before the job was cancelled.
		j := newTestJob(&volleyv1.Job{Id: "1", Array: true, Cancelled: true, StatusReason: "not needed"})
		attempts := []*volleyv1.Attempt{{ExitCode: &tt.code, Reason: tt.detail}}
		r := newRecord(j, &volleyv1.Child{State: volleyv1.JobState_JOB_STATE_FAILED, StatusReason: tt.status, Attempts: attempts}, testNow)
		got := fmt.Sprint(r.state, " ", r.reason(), " ", formatAccountedExit(sacctRow{record: r}), " ", formatAccountedExit(sacctRow{record: r, isStep: true}))
		if got != tt.want {
			t.Errorf("%s: got %s, want %s", name, got, tt.want)
		}
	}
}

func TestPastTimes(t *testing.T) {
	for text, want := range map[string]string{
		"now-2days":        "2027-01-01T13:20:00",
		"now-90":           "2027-01-03T13:18:30",
		"midnight":         "2027-01-03T00:00:00",
		"09:30":            "2027-01-03T09:30:00",
		"0102":             "2027-01-02T00:00:00",
		"2026-12-31":       "2026-12-31T00:00:00",
		"2026-12-31T07:00": "2026-12-31T07:00:00",
		"lately":           "error: Invalid time specification: lately",
	} {
		parsed, err := parsePastTime(text, testNow)
		if got := textOrError(formatTime(parsed, ""), err); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestSinfoGroupsNodes(t *testing.T) {
	newNode := func(name, pool string, usedCPUs int64, state volleyv1.NodeState) node {
		return node{&volleyv1.Node{
			Name: name, Pool: pool, State: state,
			Capacity: &volleyv1.Resources{CpuMilli: 4000, MemoryBytes: 8 << 30}, Used: &volleyv1.Resources{CpuMilli: 1000 * usedCPUs},
		}}
	}
	const ready = volleyv1.NodeState_NODE_STATE_READY
	nodes := []node{newNode("n1", "", 0, ready), newNode("n2", "", 0, ready), newNode("n3", "big", 3, ready), newNode("n4", "", 0, volleyv1.NodeState_NODE_STATE_DRAINED)}
	queues := []*volleyv1.QueueInfo{{Queue: &volleyv1.Queue{Name: "long", Pools: []string{"big"}, MaxTimeoutMs: 26 * 3600_000}}}
	for args, want := range map[string]string{
		"": `PARTITION AVAIL  TIMELIMIT  NODES  STATE NODELIST
default*     up   infinite      2   idle n[1-2]
default*     up   infinite      1    mix n3
default*     up   infinite      1  drain n4
long         up 1-02:00:00      1    mix n3
`,
		"-o %P":            "PARTITION\ndefault*\nlong\n",
		"-h -o %C~%D~%m":   "3/9/4/16 4 8192\n",
		"-hs -p default":   "default*     up   infinite          1/2/1/4 n[1-4]\n",
		"-hN -t mix":       "n3             1  default* mix   \nn3             1      long mix   \n",
		"-h -n n2 -o %R%D": "default1\nlong0\n",
	} {
		var out strings.Builder
		line, err := parseTestLine(sinfoOptions, args)
		if err == nil {
			err = printSinfo(&Face{Out: &out}, line, assignNodes(queues, nodes))
		}
		if diff := cmp.Diff(want, textOrError(out.String(), err)); diff != "" {
			t.Errorf("sinfo %s: %s", args, diff)
		}
	}
}

func TestUpdates(t *testing.T) {
	j := newTestJob(&volleyv1.Job{Id: "9", TimeoutMs: 600_000})
	for words, want := range map[string]string{
		"TimeLimit=1:00:00":          "3600000 0 0",
		"timelimit=+5":               "900000 0 0",
		"TimeLimit-=5":               "300000 0 0",
		"TimeLimit=-10":              "-1 0 0",
		"TimeLimit=UNLIMITED":        "0 0 0",
		"Nice=5 ArrayTaskThrottle=3": "0 -5 3",
		"Priority=high":              "error: Priority=high: the value is not valid",
		"Partition=gpu":              "error: Partition=gpu: Volley can update only TimeLimit, Priority, Nice and ArrayTaskThrottle of a JobId",
	} {
		_, change, err := parseUpdate(strings.Fields("JobId=9 " + words))
		request := change.newRequest(j)
		if got := textOrError(fmt.Sprint(request.GetTimeoutMs(), request.GetPriority(), request.GetConcurrency()), err); got != want {
			t.Errorf("%s: got %s, want %s", words, got, want)
		}
	}
}
