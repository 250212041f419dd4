// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"strings"
	"testing"
)

func TestNotify(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{
		"ops":                                   "ops [] false 0;",
		"{to: ops, on: Failed, tasks: true}":    "ops [failed] true 0;",
		"\n  to: ops\n  on: canceled, late":     "ops [cancelled late] false 0;",
		"[me, {to: ops, stuckAfter: 2s}]":       "me [] false 0;ops [] false 2000;",
		"{to: ops, on: [failed, node]}":         `2:32: notify.on: "node" is not one of started,`,
		"{to: ops, on: []}":                     "notify.on is empty",
		"{to: ops, on: failed, stuckAfter: 1h}": "notify.stuckAfter has no effect",
	} {
		var got strings.Builder
		if f, err := Parse("job.yaml", []byte("run: echo\nnotify: "+value+"\n")); err != nil {
			got.WriteString(err.Error())
		} else {
			for _, ask := range f.Spec.Notify {
				fmt.Fprintf(&got, "%s %v %t %d;", ask.To, ask.On, ask.Tasks, ask.StuckAfterMs)
			}
		}
		if !strings.Contains(got.String(), want) {
			t.Errorf("notify: %s gives %q, want %q", value, got.String(), want)
		}
	}
}
