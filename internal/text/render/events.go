// SPDX-License-Identifier: Apache-2.0

package render

import (
	"fmt"
	"strings"

	"github.com/volley-batch/volley/internal/text/indexlist"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// EventTable renders events as they come, so its columns cannot be measured first. They only get wider.
type EventTable struct {
	Style Style
	// widths are those of all columns but the last; zero before the first event.
	widths [eventColumns - 1]int
}

const eventColumns, eventStateColumn = 6, 4

// Empty reports whether no event has been appended.
func (t *EventTable) Empty() bool { return t.widths[0] == 0 }

// Append appends the line of an event, and the header before the first.
func (t *EventTable) Append(b []byte, e *volleyv1.Event) []byte {
	cells := [...]string{Time(e.GetTime()), e.GetId(), EventSubject(e), Truncate(Clean(e.GetJobName()), 32), Enum(e.GetState()), eventDetail(e)}
	first := t.Empty()
	if first {
		t.widths = [...]int{0, len(e.GetId()) + 6, len(e.GetJobId()) + 5, 12, len("SUCCEEDED")}
	}
	for i := range t.widths {
		t.widths[i] = max(t.widths[i], Width(cells[i]))
	}
	if first {
		header := t.appendCells(nil, [...]string{"TIME", "ID", "JOB", "NAME", "STATE", "DETAIL"}, "STATE")
		b = append(append(b, t.Style.Bold(string(header))...), '\n')
	}
	return append(t.appendCells(b, cells, t.Style.State(e.GetState())), '\n')
}

// appendCells pads the cells. state is the cell of the state with its colour.
func (t *EventTable) appendCells(b []byte, cells [eventColumns]string, state string) []byte {
	gap := 0
	for i, width := range t.widths {
		b = append(b, strings.Repeat(" ", gap)...)
		if gap = width - Width(cells[i]) + 2; i == eventStateColumn {
			cells[i] = state
		}
		b = append(b, cells[i]...)
	}
	if detail := cells[eventColumns-1]; detail != "" {
		b = append(append(b, strings.Repeat(" ", gap)...), detail...)
	}
	return b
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
	return e.GetJobId() + separator + indexlist.Format(indexlist.OfEvent(e))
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
