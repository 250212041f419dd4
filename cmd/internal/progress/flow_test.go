// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// flowOf makes waiting steps of words such as "c:a,b".
func flowOf(text string) *volleyv1.GetFlowResponse {
	flow := &volleyv1.GetFlowResponse{Job: &volleyv1.Job{Id: "1", Name: "f"}}
	for word := range strings.FieldsSeq(text) {
		names := strings.FieldsFunc(word, func(r rune) bool { return r == ':' || r == ',' })
		flow.Steps = append(flow.Steps, &volleyv1.StepStatus{Name: names[0], State: stepWaiting, AfterSteps: names[1:], After: strings.Join(names[1:], " and ")})
	}
	return flow
}

func TestDrawGraph(t *testing.T) {
	t.Parallel()
	for steps, want := range map[string]string{
		"c:b a b:a d": `
○ a
● b
● c
○ d`,
		"a b:a c:a,b d:c e:a": `
○ a
├─● b
├─┤
│ ● c
│ ● d
╰─● e`,
		"a b:a c:a d:a e:b,c,d": `
○ a
├─●─╮ b
├─●─┤ c
╰─●─┤ d
╭───╯
● e`,
		"a b c d:a,c e:b,d": `
○ a
│ ○ b
│ │ ○ c
├─│─╯
● │ d
├─╯
● e`,
	} {
		var got strings.Builder
		for _, row := range drawGraph(flowOf(steps).Steps) {
			got.WriteString(strings.TrimRight("\n"+row.rails+" "+row.step.GetName(), " "))
		}
		if got.String() != want {
			t.Errorf("%s:%s\nwant%s", steps, got.String(), want)
		}
	}
}

func TestLargeFlowsFitATerminal(t *testing.T) {
	t.Parallel()
	repeat := func(format string) string {
		var b strings.Builder
		for i := range 100 {
			fmt.Fprintf(&b, format, i, i+1)
		}
		return b.String()
	}
	for _, tt := range []struct{ steps, want string }{
		{"s0" + repeat(" s%[2]d:s%[1]d"), "\n* s50 "},
		{"a" + repeat(" b%[1]d:a") + repeat(" s%[1]d:b%[1]d") + " z" + repeat(",s%[1]d"), "\n| *-+ s50 "},
		{repeat(" b%[1]d") + " a" + repeat(" s%[1]d:a,b%[1]d"), "after a and b50"}, // too many rails
	} {
		flow := flowOf(tt.steps)
		last := flow.Steps[len(flow.Steps)-1]
		last.State, last.Reason = stepRunning, strings.Repeat("\x1b[2J word ", 30)+"END"
		whole := FlowPicture{Flow: flow, Width: 80, ASCII: true}.Summary(time.Unix(0, 0))
		var frame strings.Builder
		(&Live{W: &frame, Width: func() int { return 80 }}).Update(State{Job: flow.Job, Flow: flow}, time.Unix(0, 0))
		if !strings.Contains(whole, tt.want) || !strings.Contains(whole, "END") {
			t.Errorf("want %q and the whole reason in\n%s", tt.want, whole)
		}
		if strings.Count(frame.String(), "\n") > 20 || !strings.Contains(frame.String(), " "+last.Name+" ") {
			t.Errorf("want 20 lines at most, and %s, in\n%s", last.Name, frame.String())
		}
		for line := range strings.SplitSeq(whole+frame.String(), "\n") {
			if render.Width(line) > 80 || strings.Contains(line, "\x1b") {
				t.Errorf("line %q", line)
			}
		}
	}
}
