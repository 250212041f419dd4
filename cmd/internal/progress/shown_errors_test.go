// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"testing"

	"github.com/volley-batch/volley/client"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestOnlyErrorsInSightAreLeftOut(t *testing.T) {
	t.Parallel()
	const whole = "exit code 1: no such city"
	for name, tt := range map[string]struct {
		view        View
		linesAfter  int
		loggedTasks uint64
		want        string
	}{
		"terminal":      {view: &Live{}, want: "exit code 1: see above"},
		"pipe":          {view: &Plain{}, linesAfter: screenLines, want: "exit code 1: see above"},
		"scrolled away": {view: &Plain{}, linesAfter: screenLines + 1, want: whole},
		"not watched":   {want: whole},
		"few logs":      {view: &Plain{OnlyWaits: true}, loggedTasks: 1, want: "exit code 1: see its output above"},
		"many logs":     {view: &Plain{OnlyWaits: true}, loggedTasks: 1000, want: whole},
	} {
		var shown ShownErrors
		shown.addNotice(tt.view, client.Ref{ID: "3"}, "no such city")
		shown.countProgressLines(&Plain{progressLines: tt.linesAfter})
		if tt.loggedTasks > 0 {
			shown.AddLogs(&volleyv1.Job{Size: tt.loggedTasks})
		}
		if got := shown.shortenRecordError(whole); got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
		if got := shown.shortenRecordError("no such"); got != "no such" {
			t.Errorf("%s: another error became %q", name, got)
		}
	}
}
