// SPDX-License-Identifier: Apache-2.0

package folder

import (
	"testing"

	"github.com/volley-batch/volley/cmd/internal/detached"
)

func TestPlacementOfACoordinatorOnGPU1(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		placement                     Placement
		wantsToLeave, canUseOtherHost bool
	}{
		"a list":                 {Placement{}, false, true},
		"a job of this machine":  {Placement{IsLocal: true}, true, true},
		"a pool started here":    {Placement{IsLocal: true, StartsMachines: true}, true, false},
		"the same first host":    {Placement{Hosts: &detached.Pool{Hosts: []string{"gpu1", "gpu2"}}}, false, true},
		"another first host":     {Placement{Hosts: &detached.Pool{Hosts: []string{"gpu2", "gpu1"}}}, true, true},
		"a login node":           {Placement{Hosts: &detached.Pool{Hosts: []string{"login"}, IsLoginNode: true}}, true, false},
		"a coordinator instance": {Placement{Hosts: &detached.Pool{Hosts: []string{"me"}, EC2Region: "eu-west-1"}}, true, false},
	} {
		if got := tt.placement.wantsToLeave("gpu1"); got != tt.wantsToLeave {
			t.Errorf("%s: wants to leave: %v", name, got)
		}
		if got := tt.placement.canUseOtherHost(); got != tt.canUseOtherHost {
			t.Errorf("%s: can use another host: %v", name, got)
		}
	}
}

func TestIsPlaced(t *testing.T) {
	t.Parallel()
	here := Location{IsLocal: true}
	onHost := Location{Host: "gpu1"}
	hosts := &detached.Pool{Hosts: []string{"gpu1"}}
	for name, tt := range map[string]struct {
		where           Location
		hosts           *detached.Pool
		runsAgain, want bool
	}{
		"a local job here":            {here, nil, true, true},
		"a local job on a host":       {onHost, nil, false, false},
		"a job of hosts here":         {here, hosts, false, false},
		"a live job on its host":      {onHost, hosts, false, true},
		"a job that runs again there": {onHost, hosts, true, false},
	} {
		if got := isPlaced(tt.where, tt.hosts, tt.runsAgain); got != tt.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
