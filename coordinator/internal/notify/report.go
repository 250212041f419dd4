// SPDX-License-Identifier: Apache-2.0

package notify

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/indexlist"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/internal/text/why"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxLineBytes bounds each text that a user or a receiver has a part in.
const maxLineBytes = 600

func cleanLine(s string) string { return text.Clip(render.Clean(strings.TrimSpace(s)), maxLineBytes) }

// report is what a message says of one occurrence. Receivers parse its JSON.
type report struct {
	occurrence *journalv1.Occurrence
	// hasWarnings is set for a job that has succeeded with warnings.
	hasWarnings bool
	// warningCount also counts those that Warnings has no room for.
	warningCount int
	runTime      string
	// With Failure: the other kinds of failure, and what it has done to a job that has not failed in the same way.
	otherErrors []string
	effect      string
	// The steps that a budget has kept from starting, among the failed and the skipped ones of Summary.
	failedNotRun, skippedNotRun uint64

	ID      string    `json:"id"`
	Type    string    `json:"type"`
	Time    time.Time `json:"time"`
	Subject string    `json:"subject"`
	// Name is that of the step, schedule, node, queue or limit.
	Name    string `json:"name,omitempty"`
	JobID   string `json:"job_id,omitempty"`
	JobName string `json:"job_name,omitempty"`
	User    string `json:"user,omitempty"`
	Queue   string `json:"queue,omitempty"`
	// Index is the first of Count tasks that have changed alike.
	Index *uint64 `json:"index,omitempty"`
	Count uint64  `json:"count,omitempty"`
	// Indexes lists those tasks if there are gaps between them: "5,10-30:10".
	Indexes  string            `json:"indexes,omitempty"`
	Counts   *volleyv1.Counts  `json:"counts,omitempty"`
	Attempt  uint32            `json:"attempt,omitempty"`
	Node     string            `json:"node,omitempty"`
	ExitCode *int32            `json:"exit_code,omitempty"`
	Reason   string            `json:"reason,omitempty"`
	Folded   map[string]uint64 `json:"folded,omitempty"`
	Command  string            `json:"command,omitempty"`
	Link     string            `json:"link,omitempty"`
	Problem  *volleyv1.Problem `json:"problem,omitempty"`

	// The rest is set by addDetails.
	Schedule     string                 `json:"schedule,omitempty"`
	CancelledBy  string                 `json:"cancelled_by,omitempty"`
	DurationMS   int64                  `json:"duration_ms,omitempty"`
	Records      *volleyv1.RecordCounts `json:"records,omitempty"`
	Summary      *volleyv1.WorkSummary  `json:"summary,omitempty"`
	Warnings     []*volleyv1.Finding    `json:"warnings,omitempty"`
	Best         *bestTask              `json:"best,omitempty"`
	Failures     []string               `json:"failures,omitempty"`
	FailureKinds int                    `json:"failure_kinds,omitempty"`
	Why          string                 `json:"why,omitempty"`
	Cause        string                 `json:"cause,omitempty"`
	Remedy       string                 `json:"remedy,omitempty"`
	LastOutput   string                 `json:"last_output,omitempty"`
	// Bill is set for a job that has stopped at its budget.
	Bill string `json:"bill,omitempty"`
	// Failure takes the place of Reason, and of the fields from Failures on, in the text.
	Failure *volleyv1.Cause `json:"failure,omitempty"`
}

type bestTask struct {
	Metric string  `json:"metric"`
	Value  float64 `json:"value"`
	Index  uint64  `json:"index"`
}

// newReport says what the occurrence alone tells.
func newReport(id string, o *journalv1.Occurrence) *report {
	e := cmp.Or(o.GetEvent(), &volleyv1.Event{})
	r := &report{
		occurrence: o, ID: id, Type: o.GetType(), Time: time.UnixMilli(o.GetTime()).UTC(), Name: o.GetName(), Reason: cleanLine(o.GetText()),
		JobID: e.JobId, JobName: e.JobName, User: e.User, Queue: e.Queue, Index: e.Index, Count: e.Count, Counts: e.Counts,
		Indexes: indexlist.Format(e.Indexes), Attempt: e.Attempt, Node: e.Node, ExitCode: e.ExitCode,
	}
	if e.State == volleyv1.JobState_JOB_STATE_FAILED && r.Name == "" { // the reason of a step may quote its output
		r.Reason = cmp.Or(r.Reason, cleanLine(why.Full(e.ExitCode, "", e.StatusReason)))
	}
	if len(o.GetFolded()) > 0 {
		r.Folded = map[string]uint64{}
		for _, f := range o.GetFolded() {
			r.Folded[f.GetType()] = f.GetCount()
		}
		r.Subject, r.Command = "Too many events were waiting, so these were only counted: "+describeCounts(r.Folded), "volley events"
		return r
	}
	if p := o.GetProblem(); p != nil {
		r.Problem = p
		r.Subject = cleanLine(fmt.Sprintf("Problem with %s: %s", cmp.Or(p.GetSubject(), "the cluster"), p.GetKind()))
		r.Reason = p.GetText()
		r.Remedy = p.GetRemedy()
		r.Command = "volley doctor"
		return r
	}
	subject, command := r.nameSubject()
	r.Subject, r.Command = cleanLine(subject+" "+r.verb()), command
	return r
}

// change is the second part of the type.
func (r *report) change() string { return r.Type[strings.IndexByte(r.Type, '.')+1:] }

func (r *report) isGoodNews() bool { return r.change() == "started" || r.change() == "succeeded" }

// urgency puts trouble before warnings and good news in a digest, and jobs before their tasks.
func (r *report) urgency() (n int) {
	if r.Folded != nil {
		n += 8
	}
	if !r.isGoodNews() {
		n += 4
	} else if r.hasWarnings {
		n += 2
	}
	if r.Index == nil {
		n++
	}
	return n
}

// target is the id of its job, or of the first of its tasks.
func (r *report) target() string {
	return render.EventSubject(&volleyv1.Event{JobId: r.JobID, Index: r.Index, MultiNode: r.occurrence.GetEvent().GetMultiNode()})
}

// nameSubject returns what the report is about, and the command that shows more of it.
func (r *report) nameSubject() (subject, command string) {
	command = "volley why " + r.target()
	if r.isGoodNews() {
		command = "volley show " + r.target()
	}
	switch noun, _, _ := strings.Cut(r.Type, "."); noun {
	case "job":
		return fmt.Sprintf("Job %s (%s)", r.JobID, r.JobName), command
	case "task":
		subject = "Task"
		if r.Count > 1 {
			subject = "Tasks"
		}
		return fmt.Sprintf("%s %s (%s)", subject, render.EventSubject(r.occurrence.GetEvent()), r.JobName), command
	case "step":
		return fmt.Sprintf("Step %s of flow %s (%s)", r.Name, r.JobID, r.JobName), "volley show " + r.JobID
	case "node":
		return "Node " + r.Name, "volley nodes"
	case "queue":
		return "Queue " + r.Name, command
	case "limit":
		return "Limit " + r.Name, "volley limit show " + r.Name
	default:
		return "Schedule " + r.Name, "volley schedule show " + r.Name
	}
}

// noteWarnings marks the success of a job that has warnings.
func (r *report) noteWarnings(warnings []*volleyv1.Finding) {
	if r.change() == "succeeded" && len(warnings) > 0 && !r.hasWarnings {
		r.hasWarnings, r.Subject = true, r.Subject+", with warnings"
	}
}

// pagePath returns the path of the console's page on the subject.
func (r *report) pagePath() string {
	switch noun, _, _ := strings.Cut(r.Type, "."); noun {
	case "job":
		return "/jobs/" + r.JobID
	case "task":
		return fmt.Sprintf("/jobs/%s/tasks/%d", r.JobID, r.occurrence.GetEvent().GetIndex())
	case "step":
		return "/jobs/" + r.JobID + "/flow"
	case "node", "queue", "limit", "schedule":
		return "/" + noun + "s"
	case "problem":
		return "/"
	}
	return "/jobs"
}

func (r *report) verb() string {
	switch change := r.change(); change {
	case "started", "succeeded", "failed", "cancelled":
		return change
	case "changed":
		return "is " + render.Enum(r.occurrence.GetEvent().GetState())
	default:
		return "is " + change
	}
}

// describe returns the lines that follow the subject.
func (r *report) describe() string {
	var lines []string
	addLine := func(label, value string) {
		if value != "" {
			lines = append(lines, label+": "+render.Clean(value))
		}
	}
	addLines := func(labelled [][2]string) {
		for _, line := range labelled {
			addLine(line[0], line[1])
		}
	}
	isExplained := r.change() == "failed" && (len(r.Failures) > 0 || r.Why != "")
	switch {
	case r.Failure != nil:
		addLines(causeLines(r))
	case r.Bill != "" && strings.Contains(r.Why, r.Reason):
	case !isExplained, r.occurrence.GetEvent().GetCancelled():
		addLine("Reason", r.Reason)
	}
	addLine("Cancelled by", r.CancelledBy)
	if c := r.Records; c != nil {
		addLine("Records", fmt.Sprintf("%s, of which %s failed", render.Count(c.GetTotal()), render.Count(c.GetFailed())))
	} else if c := r.Counts; c != nil && r.change() != "started" && r.change() != "cancelled" {
		addLine("Tasks", fmt.Sprintf("%s succeeded, %s failed", render.Count(c.GetSucceeded()), render.Count(c.GetFailed())))
	}
	if r.Summary.GetSteps() != nil {
		addLine("Steps", r.describeSteps())
		addLine("Tasks", render.WorkCounts(r.Summary.GetTasks()))
		addLine("Records", render.WorkCounts(r.Summary.GetRecords()))
	} else if reused := r.Summary.GetTasks().GetReused() + r.Summary.GetRecords().GetReused(); reused > 0 {
		addLine("Reused", render.Count(reused))
	}
	addLine("Bill", r.Bill)
	if r.Failure == nil {
		addLines(explanationLines(r))
	} else if r.Bill != "" {
		addLine("Remedy", r.Remedy)
	}
	for _, warning := range r.Warnings {
		addLine("Warning", describeWarning(warning))
	}
	if r.warningCount > len(r.Warnings) {
		addLine("Warning", fmt.Sprintf("these are the first %d of %s", len(r.Warnings), render.Plural(r.warningCount, "warning")))
	}
	if b := r.Best; b != nil {
		addLine("Best", fmt.Sprintf("%s = %s (task %d)", b.Metric, render.Number(b.Value), b.Index))
	}
	if r.DurationMS > 0 {
		addLine("Duration", render.Duration(time.Duration(r.DurationMS)*time.Millisecond))
	}
	addLine("Schedule", r.Schedule)
	addLine("Due at", r.runTime)
	addLine("User", r.User)
	addLine("More", r.Command)
	addLine("Link", r.Link)
	return strings.Join(lines, "\n")
}

// describeSteps is "1 succeeded, 1 failed, 2 not run".
func (r *report) describeSteps() string {
	steps := proto.CloneOf(r.Summary.GetSteps())
	notRun := r.failedNotRun + r.skippedNotRun
	if notRun == 0 {
		return render.WorkCounts(steps)
	}
	steps.Total -= notRun
	steps.Failed -= r.failedNotRun
	steps.Skipped -= r.skippedNotRun
	return strings.TrimPrefix(render.WorkCounts(steps)+", "+render.Count(notRun)+" not run", ", ")
}

func describeWarning(f *volleyv1.Finding) string {
	line := finding.Sentence(f) + " [" + f.GetKind() + "]"
	if f.GetTasks() > 1 {
		line = render.Plural(f.GetTasks(), "task") + ": " + line
	}
	if f.GetStep() != "" {
		line = "step " + f.GetStep() + ": " + line
	}
	return render.Clean(line)
}
