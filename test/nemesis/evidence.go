// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/testing/history"
)

// Execution is one start of a task, as the task itself has noted it.
type Execution struct {
	Node, Job      string
	Index, Attempt uint64
	Lease          uint64
	// Begin and End are nanoseconds of the boot clock. End 0: it did not come to
	// its end.
	Begin, End int64
	Exit       int
}

// ParseExecutions reads the notes of the tasks of one worker, see package task.
func ParseExecutions(node, text string) ([]Execution, error) {
	type id struct {
		job                   string
		index, attempt, lease uint64
	}
	var list []Execution
	open := map[id]int{} // position in list
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		if !strings.HasSuffix(line, "\n") || len(f) < 6 || f[0] == "S" && len(f) != 6 || f[0] == "E" && len(f) != 7 || f[0] != "S" && f[0] != "E" {
			return nil, fmt.Errorf("%q is no note of a task", line)
		}
		var n [5]int64
		for i, word := range f[2:] {
			v, err := strconv.ParseInt(word, 10, 64)
			if err != nil {
				return nil, fmt.Errorf("%q is no note of a task: %w", line, err)
			}
			n[i] = v
		}
		at := id{f[1], uint64(n[0]), uint64(n[1]), uint64(n[2])}
		if f[0] == "S" {
			open[at] = len(list)
			list = append(list, Execution{Node: node, Job: f[1], Index: at.index, Attempt: at.attempt, Lease: at.lease, Begin: n[3]})
			continue
		}
		i, ok := open[at]
		if !ok {
			return nil, fmt.Errorf("%q: it has not started", line)
		}
		delete(open, at)
		list[i].End, list[i].Exit = n[3], int(n[4])
	}
	return list, nil
}

// Harm is what was done to a worker.
type Harm string

// Harms.
const (
	// Crashed: everything on the node was killed, the tasks too.
	Crashed Harm = "crashed"
	// Restarted: the worker process was killed and started again. The tasks went
	// on.
	Restarted Harm = "restarted"
	// Stopped: it did not run.
	Stopped Harm = "stopped"
	// Cut: it could not be heard.
	Cut Harm = "cut"
)

// Disturbance is a harm from when to when.
type Disturbance struct {
	Node     string
	Kind     Harm
	From, To int64
}

// Final is what the cluster shows when all is over.
type Final struct {
	Jobs []FinalJob
	Rows []FinalRow
}

// FinalJob is one job.
type FinalJob struct {
	ID, Key   string
	Succeeded bool
	View      history.View
	// Attempts that were lost with a worker, results that came from workers that
	// were given up, and attempts that have ended.
	Lost, Stale, Attempts uint64
}

// States of a row; others are those of the API.
const (
	RowSucceeded = "succeeded"
	RowFailed    = "failed"
)

// FinalRow is one index of a job.
type FinalRow struct {
	Job      string
	Index    uint64
	State    string
	Reason   string
	Attempts []FinalAttempt
}

// FinalAttempt is one recorded execution. Exit -1: it has none.
type FinalAttempt struct {
	Number uint32
	Node   string
	Exit   int32
	Reason string
}

// Evidence is all that is known of a run.
type Evidence struct {
	Mode Mode
	// How long a worker is waited for: the flags of the coordinators.
	Lease, Reconnect time.Duration
	Events           []Event
	Final            Final
	Executions       []Execution
	Harm             []Disturbance
}

// Counts of a check.
type Counts struct {
	Jobs       int `json:"jobs"`
	Tasks      int `json:"tasks"`
	Cancelled  int `json:"cancelled_jobs"`
	Executions int `json:"executions"`
	// Repeated: a start after a start that no failure of the task explains; all
	// of them must be explained by the loss of a worker.
	Repeated int `json:"repeated_starts"`
	// Interrupted: executions that did not come to their end.
	Interrupted int    `json:"interrupted_executions"`
	Lost        uint64 `json:"lost_attempts"`
	Stale       uint64 `json:"stale_results"`
	// Losses is how often a worker was out of reach for longer than it is waited
	// for.
	Losses int `json:"workers_lost"`
}

// submittedJob is a job as the clients have asked for it.
type submittedJob struct {
	key, kind, job string
	size           uint64
	mayCancel      bool
}

type rowID struct {
	job   string
	index uint64
}

// Check says what of the evidence breaks a promise: every acknowledged job has
// ended as it must, every index is recorded once, by an execution that was, and
// no task was started twice but for the loss of a worker.
func (e *Evidence) Check() (n Counts, violations []string) {
	bad := func(format string, args ...any) { violations = append(violations, fmt.Sprintf(format, args...)) }
	jobs := e.checkJobs(bad)
	n.Jobs, n.Executions = len(e.Final.Jobs), len(e.Executions)
	losses := e.losses()
	n.Losses = len(losses)
	runs := map[rowID][]Execution{}
	for _, x := range e.Executions {
		if jobs[x.Job] == nil {
			bad("index %d of job %q was started, which nobody has submitted", x.Index, x.Job)
			continue
		}
		at := rowID{x.Job, x.Index}
		runs[at] = append(runs[at], x)
		if x.End == 0 {
			n.Interrupted++
			if !anyLoss(losses, x.Node, x.Begin, x.Begin+int64(time.Hour)) {
				bad("index %d of job %s has not come to its end on %s, which was not lost", x.Index, x.Job, x.Node)
			}
		}
	}
	rows := map[rowID]bool{}
	for _, r := range e.Final.Rows {
		at := rowID{r.Job, r.Index}
		j := jobs[r.Job]
		switch {
		case j == nil:
			continue // its job is a violation already
		case rows[at]:
			bad("index %d of job %s is recorded twice", r.Index, r.Job)
		case r.Index >= j.size:
			bad("index %d of job %s, which has %d", r.Index, r.Job, j.size)
		}
		rows[at] = true
		if why := checkRow(r, j, runs[at]); why != "" {
			bad("index %d of job %s (%s) %s: %+v, executions %+v", r.Index, r.Job, j.kind, why, r, runs[at])
		}
	}
	for _, f := range e.Final.Jobs {
		n.Lost += f.Lost
		n.Stale += f.Stale
		if f.View.Cancelled {
			n.Cancelled++
		}
		if j := jobs[f.ID]; j != nil {
			n.Tasks += int(j.size)
			for i := range j.size {
				if !rows[rowID{f.ID, i}] {
					bad("index %d of job %s is not recorded", i, f.ID)
				}
			}
		}
	}
	for _, list := range runs {
		slices.SortFunc(list, func(a, b Execution) int { return cmp.Compare(a.Begin, b.Begin) })
		for i, next := range list[1:] {
			before := list[i]
			if before.End > 0 && before.Exit != 0 && jobs[before.Job].kind == "retry" && before.Attempt == 1 {
				continue
			}
			n.Repeated++
			if !anyLoss(losses, before.Node, before.Begin, next.Begin) {
				bad("index %d of job %s was started twice, and %s was not lost between: %+v, %+v", next.Index, next.Job, before.Node, before, next)
			}
		}
	}
	if e.Mode == CoordinatorsOnly && (n.Repeated > 0 || n.Interrupted > 0 || n.Lost > 0 || n.Stale > 0) {
		bad("no worker was harmed, but %d starts were repeated, %d executions interrupted, %d attempts lost, %d results refused", n.Repeated, n.Interrupted, n.Lost, n.Stale)
	}
	slices.Sort(violations)
	return n, violations
}

// checkJobs compares the jobs that there are with those that were asked for, and
// answers with the latter by the id that they have.
func (e *Evidence) checkJobs(bad func(string, ...any)) map[string]*submittedJob {
	keys := map[string]*submittedJob{}
	for _, v := range e.Events {
		switch {
		case v.What == "submit" && v.End == "":
			if keys[v.Key] == nil {
				keys[v.Key] = &submittedJob{key: v.Key, kind: v.Kind, size: v.Size}
			}
		case v.What == "submit" && v.End == endOK:
			if j := keys[v.Key]; j.job == "" {
				j.job = v.Job
			} else if j.job != v.Job {
				bad("key %s has the jobs %s and %s", v.Key, j.job, v.Job)
			}
		case v.What == "cancel" && v.End == "":
			keys[v.Key].mayCancel = true
		}
	}
	byID, seen := map[string]*submittedJob{}, map[string]string{}
	for _, f := range e.Final.Jobs {
		j := keys[f.Key]
		if j == nil {
			bad("job %s, %q: nobody has submitted it", f.ID, f.Key)
			continue
		}
		if other, ok := seen[f.Key]; ok {
			bad("key %s has the jobs %s and %s", f.Key, other, f.ID)
		}
		seen[f.Key], byID[f.ID] = f.ID, j
		if j.job != "" && j.job != f.ID {
			bad("key %s: job %s was acknowledged, there is %s", f.Key, j.job, f.ID)
		}
		v := f.View
		if v.Size != j.size || v.Succeeded+v.Failed != j.size || !v.Ended || f.Succeeded != (v.Failed == 0) {
			bad("job %s of %d tasks is %+v", f.ID, j.size, f)
		}
		if v.Cancelled && !j.mayCancel {
			bad("job %s is cancelled, and nobody has asked for that", f.ID)
		}
		j.mayCancel = v.Cancelled
	}
	for key, j := range keys {
		if _, ok := seen[key]; !ok && j.job != "" {
			bad("key %s: job %s was acknowledged and is not there", key, j.job)
		}
	}
	return byID
}

// checkRow says what is wrong with a row; empty: nothing.
func checkRow(r FinalRow, j *submittedJob, runs []Execution) string {
	if len(r.Attempts) == 0 {
		switch {
		case r.State != RowFailed || !j.mayCancel:
			return "was not executed"
		case len(runs) > 0:
			return "was executed after all"
		}
		return ""
	}
	last := r.Attempts[len(r.Attempts)-1]
	want := int32(0)
	if r.Index%10 == 0 && j.kind == "fail" {
		want = 9
	}
	ran := func(exit int32) bool {
		return slices.ContainsFunc(runs, func(x Execution) bool {
			return x.Node == last.Node && x.Attempt == uint64(last.Number) && x.End > 0 && x.Exit == int(exit)
		})
	}
	switch {
	case r.State == RowSucceeded && want == 0 && last.Exit == 0, r.State == RowFailed && want == 9 && last.Exit == 9:
		if !ran(want) {
			return "is recorded with an execution that was not"
		}
	case r.State == RowFailed && j.mayCancel:
		// Cancelled between two attempts: after a failure, or after a loss.
		if last.Exit > 0 && !ran(last.Exit) {
			return "is recorded with an execution that was not"
		}
	default:
		return "has ended otherwise than it must"
	}
	return ""
}

// mergeGap is how soon after a disturbance the next one counts as its continuation:
// a worker needs that long to be heard again.
const mergeGap = 3 * time.Second

// losses are the times in which a worker may be given up: from its harm on, once
// that has lasted for as long as it is waited for. That is a third of the lease: so
// long a question may be unanswered that is put to a worker as soon as gossip
// suspects it.
//
// After a cut TCP repeats what was lost at the doubled interval, so that the worker
// may be heard again only after as long as the cut has lasted.
func (e *Evidence) losses() (list []Disturbance) {
	byNode := map[string][]Disturbance{}
	for _, d := range e.Harm {
		byNode[d.Node] = append(byNode[d.Node], d)
	}
	for _, harm := range byNode {
		slices.SortFunc(harm, func(a, b Disturbance) int { return cmp.Compare(a.From, b.From) })
		var run Disturbance
		end := func() {
			if run.Kind == Cut {
				run.To += run.To - run.From
			}
			if run.To-run.From >= int64(e.Lease)/3 {
				list = append(list, run)
			}
		}
		for _, d := range harm {
			switch {
			case d.Kind == Crashed, d.Kind == Restarted && d.To-d.From >= int64(e.Reconnect):
				list = append(list, d)
			}
			if run.Node == "" || d.From > run.To+int64(mergeGap) {
				end()
				run = d
			}
			run.To = max(run.To, d.To)
			if d.Kind == Cut {
				run.Kind = Cut
			}
		}
		end()
	}
	slices.SortFunc(list, func(a, b Disturbance) int { return cmp.Compare(a.From, b.From) })
	return list
}

// anyLoss says whether a worker was lost at some time between two moments.
func anyLoss(losses []Disturbance, node string, from, to int64) bool {
	return slices.ContainsFunc(losses, func(d Disturbance) bool { return d.Node == node && d.From <= to && d.To >= from })
}
