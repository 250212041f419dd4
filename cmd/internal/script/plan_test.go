// SPDX-License-Identifier: Apache-2.0

package script

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
)

func TestSendPlan(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		plan               Plan
		isRoutine, advises bool
	}{
		"first run":        {plan: Plan{New: 5, Text: "5 records\n"}, isRoutine: true},
		"only new records": {plan: Plan{Done: 4, New: 1, Text: "5 records: 4 done before, 1 new\n"}, isRoutine: true},
		"failed before":    {plan: Plan{Failed: 1, Text: "1 record: 1 failed or interrupted before\n"}},
		"dropped rows":     {plan: Plan{New: 5, DroppedRows: 1, Text: "5 records: 5 new; anything about rows\n"}},
		"a further line":   {plan: Plan{New: 5, Text: "5 records\nanything about rows\n"}},
		"edit":             {plan: Plan{Changed: 5, HasEdits: true, Reasons: []string{"the function f changed since job 1"}}, advises: true},
		"edit that is kept": {
			plan: Plan{Done: 5, HasEdits: true, Reasons: []string{"the function f changed since job 1"}, Text: "5 records: 5 done before; the function f changed since job 1\n"},
		},
		"lost rows": {plan: Plan{Changed: 5, Reasons: []string{"the rows of 5 are lost", "accepted: a.py changed since job 1", "resources changed since job 1: --fresh runs all again"}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var sent bytes.Buffer
			(&Link{events: &sent}).SendPlan(c.plan)
			var event struct {
				Plan struct {
					Fields    Plan `json:"fields"`
					IsRoutine bool `json:"isRoutine"`
				} `json:"plan"`
			}
			if err := json.Unmarshal(sent.Bytes(), &event); err != nil {
				t.Fatal(err)
			}
			rest, advises := strings.CutSuffix(event.Plan.Fields.Text, keepAdvice)
			if event.Plan.IsRoutine != c.isRoutine || advises != c.advises || rest != c.plan.Text {
				t.Errorf("got %s", &sent)
			}
		})
	}
}
