// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// split is strings.Fields that keeps "quoted words" together.
func split(line string) []string {
	var words []string
	var w strings.Builder
	quoted := false
	for _, r := range line + " " {
		switch {
		case r == '"':
			quoted = !quoted
		case r == ' ' && !quoted:
			if w.Len() > 0 {
				words = append(words, w.String())
			}
			w.Reset()
		default:
			w.WriteRune(r)
		}
	}
	return words
}

// args are the words after a command: positional ones and name=value.
type args struct {
	t    *testing.T
	d    *datadriven.TestData
	line string
	pos  []string
}

func (a args) fail(format string, v ...any) {
	a.d.Fatalf(a.t, "%s: %s", a.line, fmt.Sprintf(format, v...))
}

func (a args) num(i int) uint64 {
	if i >= len(a.pos) {
		a.fail("argument %d is missing", i+1)
	}
	return a.parse(a.pos[i])
}

func (a args) parse(s string) uint64 {
	n, err := strconv.ParseUint(strings.ReplaceAll(s, "_", ""), 10, 64)
	if err != nil {
		a.fail("%v", err)
	}
	return n
}

func (a args) get(name string) (string, bool) {
	for _, w := range a.pos {
		if v, ok := strings.CutPrefix(w, name+"="); ok {
			return v, true
		}
	}
	return "", false
}

func (a args) flag(name string) bool {
	return slices.Contains(a.pos, name)
}

func (a args) numOf(name string, def uint64) uint64 {
	if v, ok := a.get(name); ok {
		return a.parse(v)
	}
	return def
}

// runs reads "0-3,7".
func (a args) runs(text string) []uint64 {
	var flat []uint64
	for p := range strings.SplitSeq(text, ",") {
		first, last, isRange := strings.Cut(p, "-")
		n := a.parse(first)
		end := n
		if isRange {
			end = a.parse(last)
		}
		flat = append(flat, n, end-n+1)
	}
	return flat
}

func (a args) runsOf(name string) []uint64 {
	if v, ok := a.get(name); ok {
		return a.runs(v)
	}
	return nil
}

// task reads "3" or "3:7".
func (a args) task(i int) (job uint64, index *uint64) {
	if i >= len(a.pos) {
		a.fail("argument %d is missing", i+1)
	}
	head, tail, ok := strings.Cut(a.pos[i], ":")
	if ok {
		n := a.parse(tail)
		index = &n
	}
	return a.parse(head), index
}

func (a args) entry(s *script, cmd string) *journalv1.Entry {
	switch cmd {
	case "submit":
		return &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: a.submit()}}
	case "flow", "step":
		return flowEntry(a, cmd)
	case "hello":
		return &journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: a.hello(s)}}}
	case "grant":
		job := a.numOf("job", 0)
		return &journalv1.Entry{Op: &journalv1.Entry_Grant{Grant: &journalv1.Grant{
			NodeId: a.pos[0], Job: job, LeaseId: a.numOf("lease", 0), Attempt: uint32(a.numOf("attempt", 1)),
			Parallel: uint32(a.numOf("parallel", 1)), Runs: a.runsOf("runs"), Devices: a.devicesOf("devices"),
		}}}
	case "report":
		return &journalv1.Entry{Op: &journalv1.Entry_WorkerReport{WorkerReport: a.report(s)}}
	case "drawpoints":
		points, _ := a.get("points")
		op := &journalv1.DrawPoints{Job: a.num(0), First: a.numOf("first", 0), Points: strings.Fields(points)}
		return &journalv1.Entry{Op: &journalv1.Entry_DrawPoints{DrawPoints: op}}
	case "addrecords":
		return &journalv1.Entry{Op: &journalv1.Entry_AddRecords{AddRecords: a.addRecords(s)}}
	case "schedule":
		cron, _ := a.get("cron")
		return putSchedule("", a.pos[0], cron)
	case "fire":
		return scheduleChangeEntry(a, s)
	case "storerows":
		return &journalv1.Entry{Op: &journalv1.Entry_StoreRows{StoreRows: a.storeRows(s)}}
	case "lost":
		return &journalv1.Entry{Op: &journalv1.Entry_WorkerLost{WorkerLost: &journalv1.WorkerLost{NodeId: a.pos[0], Epoch: a.numOf("epoch", a.epoch(s)), SilentMs: int64(a.numOf("silent", 0))}}}
	case "left":
		return &journalv1.Entry{Op: &journalv1.Entry_WorkerLeft{WorkerLeft: &journalv1.WorkerLeft{NodeId: a.pos[0], Epoch: a.numOf("epoch", a.epoch(s))}}}
	case "drain":
		fault, _ := a.get("fault")
		return &journalv1.Entry{Op: &journalv1.Entry_WorkerDrain{WorkerDrain: &journalv1.WorkerDrain{NodeId: a.pos[0], Drain: !a.flag("off"), Fault: fault, Epoch: a.numOf("epoch", 0)}}}
	case "machine":
		return &journalv1.Entry{Op: &journalv1.Entry_WorkerMachine{WorkerMachine: a.workerMachine(s)}}
	case "nodedrain":
		op := &journalv1.NodeDrain{NodeId: a.pos[0]}
		if _, ok := a.get("deadline"); ok {
			ms := int64(a.numOf("deadline", 0))
			op.DeadlineMs = &ms
		}
		op.Reason, _ = a.get("reason")
		op.PassedMs = int64(a.numOf("passed", 0))
		return &journalv1.Entry{Op: &journalv1.Entry_NodeDrain{NodeDrain: op}}
	case "noderesume":
		return &journalv1.Entry{Op: &journalv1.Entry_NodeResume{NodeResume: &journalv1.NodeResume{NodeId: a.pos[0]}}}
	case "nodestop":
		return &journalv1.Entry{Op: &journalv1.Entry_NodeStop{NodeStop: &journalv1.NodeStop{NodeId: a.pos[0], DeadlineAt: int64(a.numOf("at", 0)) + epochMS}}}
	case "forget":
		return &journalv1.Entry{Op: &journalv1.Entry_NodeForget{NodeForget: &journalv1.NodeForget{NodeIds: a.pos}}}
	case "cancel", "terminate":
		job, index := a.task(0)
		why, _ := a.get("reason")
		return &journalv1.Entry{Op: &journalv1.Entry_Cancel{Cancel: &journalv1.Cancel{
			Job: job, Index: index, Terminate: cmd == "terminate", Reason: why, KeepReasons: a.flag("keep"),
		}}}
	case "rerun":
		return &journalv1.Entry{Op: &journalv1.Entry_Rerun{Rerun: &journalv1.Rerun{Job: a.num(0), FailedOnly: a.flag("failed")}}}
	case "multinode": // multinode n1:0,1 n2:2 job=1 attempt=1
		return &journalv1.Entry{Op: &journalv1.Entry_GangGrant{GangGrant: a.multiNodeGrant(s)}}
	case "release":
		why, _ := a.get("reason")
		return &journalv1.Entry{Op: &journalv1.Entry_GangRelease{GangRelease: &journalv1.GangRelease{Job: a.num(0), Attempt: uint32(a.numOf("attempt", 1)), Reason: why}}}
	case "takeback":
		return &journalv1.Entry{Op: &journalv1.Entry_TakeBack{TakeBack: &journalv1.TakeBack{LeaseId: a.num(0), Runs: a.runsOf("runs")}}}
	case "releaseparts":
		return &journalv1.Entry{Op: &journalv1.Entry_ReleaseParts{ReleaseParts: &journalv1.ReleaseParts{Job: a.num(0)}}}
	case "update": // update 1 hold|unhold|begin [operator] timeout=MS priority=N concurrency=N credentials=TEXT
		return &journalv1.Entry{Op: &journalv1.Entry_JobUpdate{JobUpdate: a.jobUpdate()}}
	case "pin", "unpin":
		return &journalv1.Entry{Op: &journalv1.Entry_JobPin{JobPin: &journalv1.JobPin{Job: a.num(0), Pinned: cmd == "pin"}}}
	case "purge":
		op := &journalv1.Purge{}
		for i := range a.pos {
			op.Jobs = append(op.Jobs, a.num(i))
		}
		return &journalv1.Entry{Op: &journalv1.Entry_Purge{Purge: op}}
	case "store": // store 1 in=a [other]
		return &journalv1.Entry{Op: &journalv1.Entry_StoreOutputs{StoreOutputs: a.storeOutputs(s)}}
	case "init":
		return &journalv1.Entry{Op: &journalv1.Entry_Init{Init: &journalv1.Init{ClusterId: a.pos[0]}}}
	}
	return a.deviceEntry(s, cmd)
}

func (a args) jobUpdate() *journalv1.JobUpdate {
	op := &journalv1.JobUpdate{Job: a.num(0), ByOperator: a.flag("operator")}
	if a.flag("hold") || a.flag("unhold") {
		op.Held = new(a.flag("hold"))
	}
	if sealed, ok := a.get("credentials"); ok {
		op.SealedS3Credentials = []byte(sealed)
	}
	if a.flag("begin") {
		op.TooEarly = new(false)
	}
	if ms, ok := a.get("timeout"); ok {
		op.TimeoutMs = new(int64(a.parse(ms)))
	}
	if n, ok := a.get("priority"); ok {
		op.Priority = new(int32(a.parse(n)))
	}
	if n, ok := a.get("concurrency"); ok {
		op.Concurrency = new(a.parse(n))
	}
	return op
}

func (a args) epoch(s *script) uint64 {
	if w := s.st.WorkerByNode(a.pos[0]); w != nil {
		return w.Epoch
	}
	return 1
}

func (a args) submit() *journalv1.Submit {
	name, _ := a.get("name")
	key, _ := a.get("key")
	op := &journalv1.Submit{Size: a.numOf("size", 1), IdempotencyKey: key, Spec: &volleyv1.JobSpec{
		Name: name, Concurrency: a.numOf("concurrency", 0), Priority: int32(a.numOf("priority", 0)),
		Resources: a.resources(), Limits: a.limits(), StartRate: a.startRate(),
		Retry:  &volleyv1.Retry{Attempts: int32(a.numOf("retry", 0)), Timeouts: a.flag("timeouts")},
		Metric: &volleyv1.Metric{Name: "loss", Goal: volleyv1.Goal_GOAL_MIN},
	}}
	_, op.Array = a.get("size")
	op.CompletesJob = a.numOf("completes", 0)
	if a.flag("deferred") {
		op.Spec.Deferred = &volleyv1.Deferred{}
	}
	op.Spec.Held = a.flag("held")
	if ms := a.numOf("notbefore", 0); ms > 0 {
		op.Spec.NotBefore = epochMS + int64(ms)
	}
	op.Tally = a.flag("tally")
	if kinds, ok := a.get("errors"); ok {
		op.Spec.WarningRules = &volleyv1.WarningRules{Error: strings.Split(kinds, ",")}
	}
	op.Origins, op.ReusesDetails = a.flag("details"), a.flag("details")
	a.multiNode(op)
	a.mapOfSubmit(op)
	if v, ok := a.get("deps"); ok {
		for p := range strings.SplitSeq(v, ",") {
			d := &journalv1.Depend{Type: volleyv1.DependencyType_DEPENDENCY_TYPE_WHOLE}
			switch {
			case p == "seq":
				d.Type = volleyv1.DependencyType_DEPENDENCY_TYPE_SEQUENTIAL
			case strings.HasPrefix(p, "e"):
				d.Type, d.AnyOutcome = volleyv1.DependencyType_DEPENDENCY_TYPE_ENDED, true
				d.Job, d.Index = args{t: a.t, d: a.d, line: a.line, pos: []string{p[1:]}}.task(0)
			case strings.HasPrefix(p, "f"), strings.HasPrefix(p, "s"):
				d.Type = map[byte]volleyv1.DependencyType{'f': afterFailure, 's': afterStart}[p[0]]
				d.HasNewerType = true
				d.Job, d.Index = args{t: a.t, d: a.d, line: a.line, pos: []string{p[1:]}}.task(0)
			case strings.HasPrefix(p, "n"):
				d.Type, d.Job = volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N, a.parse(p[1:])
			default:
				d.Job, d.Index = args{t: a.t, d: a.d, line: a.line, pos: []string{p}}.task(0)
			}
			op.DependsOn = append(op.DependsOn, d)
		}
	}
	if v, ok := a.get("rules"); ok { // exit:137=RETRY;reason:*=EXIT
		for p := range strings.SplitSeq(v, ";") {
			cond, action, _ := strings.Cut(p, "=")
			rule := &volleyv1.RetryRule{Action: volleyv1.RetryAction(volleyv1.RetryAction_value["RETRY_ACTION_"+action])}
			switch what, pattern, _ := strings.Cut(cond, ":"); what {
			case "exit":
				rule.OnExitCode = pattern
			case "reason":
				rule.OnReason = pattern
			case "status":
				rule.OnStatusReason = pattern
			}
			op.Spec.Retry.Rules = append(op.Spec.Retry.Rules, rule)
		}
	}
	for _, w := range a.pos { // reuse=0-2@1:5 takes over tasks 5.. of job 1
		v, ok := strings.CutPrefix(w, "reuse=")
		if !ok {
			continue
		}
		to, from, _ := strings.Cut(v, "@")
		job, first, _ := strings.Cut(from, ":")
		r := a.runs(to)
		op.Reuse = append(op.Reuse, &journalv1.Reuse{First: r[0], Count: r[1], FromJob: a.parse(job), FromFirst: a.parse(first)})
	}
	return op
}

// hello NODE cpu=2 epoch=1 seq=3 held=LEASE:u0-3:r0-1:f4
func (a args) hello(s *script) *volleyv1.Hello {
	h := &volleyv1.Hello{
		NodeId: a.pos[0], Name: a.pos[0], Epoch: a.numOf("epoch", a.epoch(s)), LastSeq: a.numOf("seq", s.seqs[a.pos[0]]), Number: a.numOf("number", 0),
		Capacity: &volleyv1.Resources{CpuMilli: int64(a.numOf("cpu", 4)) * 1000, MemoryBytes: 1 << 30},
	}
	a.devices(h)
	h.Machine, h.KnowsRecords = a.machine(), a.flag("records")
	h.KnowsFormat8 = h.KnowsFormat8 || a.flag("grow") || a.flag("parts")
	h.KnowsFormat9 = h.KnowsFormat9 || a.flag("tpe") || a.flag("parts")
	for _, w := range a.pos {
		v, ok := strings.CutPrefix(w, "held=")
		if !ok {
			continue
		}
		parts := strings.Split(v, ":")
		hl := &volleyv1.HeldLease{LeaseId: a.parse(parts[0])}
		for _, p := range parts[1:] {
			switch p[0] {
			case 'u':
				hl.Unfinished = a.runs(p[1:])
			case 'r':
				hl.Running = a.runs(p[1:])
			case 'f':
				hl.Finished = a.runs(p[1:])
			}
		}
		h.Held = append(h.Held, hl)
	}
	return h
}

// savedColumns reads saved=INDEX:NUMBER@MS,…: checkpoints with work up to a time of the script.
func (a args) savedColumns(s *script, lr *volleyv1.LeaseReport) {
	v, _ := a.get("saved")
	last := int64(0)
	for p := range strings.SplitSeq(v, ",") {
		index, rest, ok := strings.Cut(p, ":")
		if !ok {
			continue
		}
		number, at, timed := strings.Cut(rest, "@")
		ms := epochMS + s.now
		if timed {
			ms = epochMS + int64(a.parse(at))
		}
		lr.Saved = append(lr.Saved, a.parse(index), 1)
		lr.SavedNumber, lr.SavedMs = append(lr.SavedNumber, a.parse(number)), append(lr.SavedMs, ms-last)
		last = ms
	}
	lr.SavedHere = a.flag("here")
}

// report NODE LEASE finished=0-3 exit=1 outcome=FAILED reason="…" started=… returned=… preempted=… ago=MS moved=…
func (a args) report(s *script) *journalv1.WorkerReport {
	node := a.pos[0]
	s.seqs[node]++
	lr := &volleyv1.LeaseReport{
		LeaseId: a.num(1), Finished: a.runsOf("finished"), Started: a.runsOf("started"), Returned: a.runsOf("returned"), Preempted: a.runsOf("preempted"), Moved: a.runsOf("moved"),
	}
	if ago := a.numOf("ago", 0); ago > 0 {
		lr.PreemptedAgoMs = slices.Repeat([]uint64{ago}, len(lr.GetPreempted())/2)
	}
	n := 0
	for i := 1; i < len(lr.GetFinished()); i += 2 {
		n += int(min(lr.GetFinished()[i], 1000))
	}
	why, hasWhy := a.get("reason")
	outcome, failed := a.get("outcome")
	exit, exited := a.get("exit")
	if hasWhy {
		lr.Reasons = []string{why}
		lr.ReasonFindings = findingsOfLine(a)
	}
	for k := range n {
		switch {
		case failed:
			lr.Outcome = append(lr.Outcome, uint32(volleyv1.Outcome_value["OUTCOME_"+outcome]))
		case exited && exit != "0":
			lr.Outcome = append(lr.Outcome, uint32(volleyv1.Outcome_OUTCOME_FAILED))
		}
		if exited {
			lr.ExitCode = append(lr.ExitCode, uint32(a.parse(exit)))
		}
		if hasWhy {
			lr.Reason = append(lr.Reason, 1)
		}
		a.gpuColumns(lr)
		if v, ok := a.get("metric"); ok {
			f, err := strconv.ParseFloat(v, 64)
			if err != nil {
				f = math.NaN()
			}
			lr.Metric = append(lr.Metric, f+float64(k))
		}
	}
	if v, ok := a.get("output"); ok {
		for k := range n {
			lr.Output = append(lr.Output, fmt.Appendf(nil, "%s%d", v, k))
		}
	}
	a.savedColumns(s, lr)
	lr.Records = a.recordsOfReport()
	session := uint64(0)
	if w := s.st.WorkerByNode(node); w != nil {
		session = w.Session
	}
	return &journalv1.WorkerReport{
		NodeId: node, Epoch: a.numOf("epoch", a.epoch(s)), Session: a.numOf("session", session),
		Report: &volleyv1.Report{Seq: a.numOf("seq", s.seqs[node]), Leases: []*volleyv1.LeaseReport{lr}},
	}
}

// storeOutputs is about all outputs of a job that are in the state; other: as if they had
// been others.
func (a args) storeOutputs(s *script) *journalv1.StoreOutputs {
	in, _ := a.get("in")
	op := &journalv1.StoreOutputs{Digest: []byte(strings.Repeat(in, 32))}
	offset := uint64(0)
	for _, o := range s.st.Job(a.num(0)).AppendHeld(nil, 1) {
		sum := OutputSum(o.Output)
		if a.flag("other") {
			sum++
		}
		op.Outputs = append(op.Outputs, o.Job, o.Index, offset, uint64(len(o.Output)), sum)
		offset += uint64(len(o.Output))
	}
	return op
}
