// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"testing"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/terminal"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestNewsOfMachinesAreToldOnce(t *testing.T) {
	t.Parallel()
	const refused = volleyv1.LaunchState_LAUNCH_STATE_REFUSED
	launches := []*volleyv1.Launch{
		{State: volleyv1.LaunchState_LAUNCH_STATE_RUNNING, Machines: 2},
		{State: volleyv1.LaunchState_LAUNCH_STATE_QUEUED, Machines: 1},
		{State: refused, Offer: &volleyv1.Offer{Name: "gpu3"}, Reason: "down", EndedAt: 11},
		{State: refused, Offer: &volleyv1.Offer{Name: "before the job"}, EndedAt: 9},
	}
	var m machineTracker
	for _, want := range []string{"warning: no machine from gpu3: down [" + finding.MachineNotStarted.Name + "]\nmachines: 2 running, 1 queued or starting\n", ""} {
		news, warnings := m.describeNews(launches, 10)
		if got := (terminal.Layout{}).Lines(warnings) + news; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
