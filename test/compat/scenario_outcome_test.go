// SPDX-License-Identifier: Apache-2.0

package compat

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// outcome is what a user sees of a step.
type outcome struct {
	status int
	// tasks are the lines that tasks have given to `ran`, sorted.
	tasks          []string
	stdout, stderr string
}

// measuredKeys are members of JSON answers that differ from run to run.
var measuredKeys = []string{"cpuMs", "durationMs", "gpuMs", "peakMemory", "startedAt", "totalDurationMs"}

// differenceFrom says how an aspect differs from the release's outcome, or is empty.
func (o outcome) differenceFrom(released outcome, a aspect) string {
	switch a {
	case aspectStatus:
		if o.status != released.status {
			return fmt.Sprintf("the status was %d, is %d", released.status, o.status)
		}
	case aspectTasks:
		if !slices.Equal(o.tasks, released.tasks) {
			return fmt.Sprintf("the tasks that ran were %q, are %q", released.tasks, o.tasks)
		}
	case aspectAnswer:
		return strings.Join(differences("answer", decodeAnswer(released.stdout), decodeAnswer(o.stdout)), "; ")
	}
	return ""
}

// decodeAnswer returns a JSON value without its measurements, or else the text.
func decodeAnswer(text string) any {
	var value any
	if !json.Valid([]byte(text)) || decodeJSON([]byte(text), &value) != nil {
		return text
	}
	deleteKeys(value, measuredKeys)
	return value
}

// stepOutcomes are the outcomes of one step in the three runs of its scenario.
type stepOutcomes struct {
	released, today, upgraded outcome
}

// judge returns what is wrong with a step. news is the part of the changelog that is newer than the release.
func (s step) judge(o stepOutcomes, news string) (problems []string) {
	if hasFailed := o.today.status != 0; hasFailed != s.fails {
		problems = append(problems, fmt.Sprintf("today's status is %d, but only a command that fails begins with `!`", o.today.status))
	}
	for _, a := range aspects {
		found := s.differencesIn(o, a)
		words, isIntended := s.intended[a]
		switch {
		case !isIntended:
			problems = append(problems, found...)
		case len(found) == 0:
			problems = append(problems, fmt.Sprintf("nothing differs: remove `intended %s`", a))
		case !strings.Contains(joinLines(news), joinLines(words)):
			problems = append(problems, fmt.Sprintf("the changelog does not say %q since the release", words))
		}
	}
	return problems
}

func (s step) differencesIn(o stepOutcomes, a aspect) (found []string) {
	if a == aspectAnswer && !s.isAnswer {
		return nil
	}
	if difference := o.today.differenceFrom(o.released, a); difference != "" {
		found = append(found, "with today's code "+difference)
	}
	if difference := o.upgraded.differenceFrom(o.released, a); difference != "" {
		found = append(found, "with an upgrade "+difference)
	}
	return found
}

func joinLines(text string) string { return strings.Join(strings.Fields(text), " ") }

func TestJudgeStep(t *testing.T) {
	t.Parallel()
	const news = "* A map runs\n  its items again."
	ranAgain := outcome{tasks: []string{"a"}}
	answering := step{isAnswer: true}
	for name, tt := range map[string]struct {
		step     step
		outcomes stepOutcomes
		want     []string
	}{
		"equal": {outcomes: stepOutcomes{ranAgain, ranAgain, ranAgain}},
		"other status": {
			outcomes: stepOutcomes{released: outcome{status: 4}, upgraded: outcome{status: 4}},
			want:     []string{"with today's code the status was 4, is 0"},
		},
		"work done again": {
			outcomes: stepOutcomes{upgraded: ranAgain},
			want:     []string{`with an upgrade the tasks that ran were [], are ["a"]`},
		},
		"mistyped command": {
			outcomes: stepOutcomes{outcome{status: 2}, outcome{status: 2}, outcome{status: 2}},
			want:     []string{"today's status is 2, but only a command that fails begins with `!`"},
		},
		"other text that is no answer": {outcomes: stepOutcomes{today: outcome{stdout: "1s"}}},
		"other text after a number": {
			step:     answering,
			outcomes: stepOutcomes{outcome{stdout: "1 a"}, outcome{stdout: "1 b"}, outcome{stdout: "1 a"}},
			want:     []string{"with today's code answer was 1 a, is 1 b"},
		},
		"other result, beside a measurement and a new column": {
			step: answering,
			outcomes: stepOutcomes{
				released: outcome{stdout: `[{"loss": 1, "durationMs": 5}]`},
				today:    outcome{stdout: `[{"loss": 1, "durationMs": 6, "new": 1}]`},
				upgraded: outcome{stdout: `[{"loss": 2, "durationMs": 5}]`},
			},
			want: []string{"with an upgrade answer[0].loss was 1, is 2"},
		},
		"intended": {
			step:     step{intended: map[aspect]string{aspectTasks: "runs its items again"}},
			outcomes: stepOutcomes{upgraded: ranAgain},
		},
		"intended, but not announced": {
			step:     step{intended: map[aspect]string{aspectTasks: "all is new"}},
			outcomes: stepOutcomes{upgraded: ranAgain},
			want:     []string{`the changelog does not say "all is new" since the release`},
		},
		"another aspect intended": {
			step:     step{intended: map[aspect]string{aspectStatus: "runs its items again"}},
			outcomes: stepOutcomes{today: ranAgain},
			want:     []string{"nothing differs: remove `intended status`", `with today's code the tasks that ran were [], are ["a"]`},
		},
	} {
		if diff := cmp.Diff(tt.want, tt.step.judge(tt.outcomes, news)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
