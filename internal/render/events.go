// SPDX-License-Identifier: Apache-2.0

package render

import (
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// EventTable writes events as they come, so its columns cannot be measured first. They only get wider.
type EventTable struct {
	Writer io.Writer
	Style  Style
	// widths are those of all columns but the last; zero before the header.
	widths [5]int
}

// Write writes the line of an event, and the header before the first.
func (t *EventTable) Write(e *volleyv1.Event) error {
	cells := [...]string{Time(e.GetTime()), e.GetId(), EventSubject(e), Truncate(Clean(e.GetJobName()), 32), Enum(e.GetState()), eventDetail(e)}
	first := t.widths[0] == 0
	if first {
		t.widths = [...]int{0, len(e.GetId()) + 6, len(e.GetJobId()) + 5, 12, len("SUCCEEDED")}
	}
	for i := range t.widths {
		t.widths[i] = max(t.widths[i], Width(cells[i]))
	}
	var b strings.Builder
	if first {
		t.appendLine(&b, [...]string{"TIME", "ID", "JOB", "NAME", "STATE", "DETAIL"}, "STATE")
		header := t.Style.Bold(b.String())
		b.Reset()
		b.WriteString(header + "\n")
	}
	t.appendLine(&b, cells, t.Style.State(e.GetState()))
	b.WriteByte('\n')
	_, err := io.WriteString(t.Writer, b.String())
	return err
}

// appendLine pads the cells. state is the cell of the state with its colour.
func (t *EventTable) appendLine(b *strings.Builder, cells [6]string, state string) {
	gap := 0
	for i, cell := range cells {
		if i == len(t.widths) && cell == "" {
			return
		}
		b.WriteString(strings.Repeat(" ", gap))
		if i < len(t.widths) {
			gap = t.widths[i] - Width(cell) + 2
		}
		if i == 4 {
			cell = state
		}
		b.WriteString(cell)
	}
}

// EventSubject returns the id of the job, task or rank of an event: "17", "17:3", "17#3", or "17:3-9" for several.
func EventSubject(e *volleyv1.Event) string {
	if e.Index == nil {
		return e.GetJobId()
	}
	separator := ":"
	if e.GetMultiNode() {
		separator = "#"
	}
	id := e.GetJobId() + separator + strconv.FormatUint(e.GetIndex(), 10)
	if e.GetCount() > 1 {
		id += "-" + strconv.FormatUint(e.GetIndex()+e.GetCount()-1, 10)
	}
	return id
}

func eventDetail(e *volleyv1.Event) string {
	switch e.GetState() {
	case volleyv1.JobState_JOB_STATE_STARTING, volleyv1.JobState_JOB_STATE_RUNNING:
		switch {
		case e.GetNode() == "":
			return ""
		case e.GetAttempt() > 1:
			return fmt.Sprintf("on %s, attempt %d", Clean(e.GetNode()), e.GetAttempt())
		}
		return "on " + Clean(e.GetNode())
	default:
	}
	switch status := e.GetStatusReason(); {
	case status == why.TasksFailed:
		return Plural(e.GetCounts().GetFailed(), "task") + " failed"
	case status == why.Exited && e.GetState() == volleyv1.JobState_JOB_STATE_SUCCEEDED, status == "" && e.GetExitCode() == 0:
		return ""
	default:
		return Clean(why.Short(e.ExitCode, "", status))
	}
}
