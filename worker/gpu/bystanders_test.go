// SPDX-License-Identifier: Apache-2.0

package gpu

import "testing"

func TestLoadOfOthersIsNotTheTasks(t *testing.T) {
	t.Parallel()
	own := at(0, 100, gib, 250)
	colleague := at(0, 400, 11*gib, 750)
	outsideContainer := at(0, 9999, 11*gib, 750)
	server := colleague
	server.Kind = MPSServer
	for name, c := range map[string]struct {
		before, during []Process
		milli          uint32
		memory         uint64
	}{
		"was there":              {[]Process{colleague}, []Process{colleague, own}, 250, gib},
		"comes later":            {nil, []Process{colleague, own}, 250, gib},
		"the task is idle":       {[]Process{colleague}, []Process{colleague}, 0, 0},
		"no load is told":        {[]Process{colleague}, []Process{at(0, 400, gib, 0)}, 0, 0},
		"in a container":         {[]Process{outsideContainer}, []Process{outsideContainer, at(0, 9998, gib, 250)}, 250, gib},
		"started through Docker": {nil, []Process{colleague}, 1000, 0},
		"MPS works for the task": {[]Process{server}, []Process{server}, 1000, 0},
	} {
		tt := newTrackerTest(t)
		full := [2]uint64{1000}
		tt.look(full, full, full, c.before...)
		tt.Start(Task{Key: a, Devices: []int{0}, PID: 100})
		tt.second(full, full, full, c.during...)
		u := tt.end(a)
		got := [...]uint32{u.UtilizationMilli, u.SMActiveMilli, uint32(u.EnergyMilliJoules)}
		if got != [...]uint32{c.milli, c.milli, c.milli} || u.PeakMemory != c.memory {
			t.Errorf("%s: %+v, want %d thousandths and %d bytes", name, u, c.milli, c.memory)
		}
	}
}
