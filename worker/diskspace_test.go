// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/diskspace"
)

// TestDiskFull: no task starts while there is too little room. One that ends
// then says so, and work goes on when there is room again.
func TestDiskFull(t *testing.T) {
	t.Parallel()
	var free atomic.Pointer[diskspace.Free]
	free.Store(&diskspace.Free{Bytes: 1 << 40, Inodes: -1})
	x := &site{t: t, c: newCoordinator(t), dir: t.TempDir(), led: newLedger(t)}
	x.r = x.c.start(Config{DataDir: x.dir, Capacity: cpus(1), statDisk: func(string) (diskspace.Free, error) { return *free.Load(), nil }})
	x.s = x.c.welcomed()
	set := func(bytes, inodes int64) {
		free.Store(&diskspace.Free{Bytes: bytes, Inodes: inodes})
		x.r.agent.procs.Disk.Check()
	}
	gate := x.dir + "/gate"
	lease := x.grant(&volleyv1.JobSpec{Run: "[ {index} != 0 ] || { : > " + x.dir + "/begun; while [ ! -e " + gate + " ]; do sleep 0.01; done; exit 1; }"}, 1, 3)
	awaitFile(t, x.dir+"/begun")
	set(defaultMinFree-1, -1)
	touchFile(t, gate)
	x.s.collect(x.led, true, "the first result", func() bool { return x.led.finished(lease) == 1 })
	if r := x.led.results[lease][0]; !strings.Contains(r.reason, "WorkerDiskFull") || !finding.DiskFullDuringTask.IsIn(r.findings) {
		t.Errorf("%+v", r)
	}
	// The slot is idle, and would have taken the next task with the report.
	x.r.agent.mu.Lock()
	if x.r.agent.sched.busy != 0 || x.r.agent.core.Unstarted() != 2 {
		t.Errorf("%d tasks run and %d wait on a full disk", x.r.agent.sched.busy, x.r.agent.core.Unstarted())
	}
	x.r.agent.mu.Unlock()
	set(defaultMinFree+1, -1) // not by enough
	x.r.agent.mu.Lock()
	if x.r.agent.sched.diskShortage == nil {
		t.Error("tasks start again with a byte more than the least")
	}
	x.r.agent.mu.Unlock()
	set(2*defaultMinFree, diskspace.MinInodes-1)
	x.r.agent.mu.Lock()
	if d := x.r.agent.sched.diskShortage; !d.GetInodes() || d.GetFree() != diskspace.MinInodes-1 || d.GetPath() != x.dir {
		t.Errorf("without inodes: %v", d)
	}
	x.r.agent.mu.Unlock()
	set(2*defaultMinFree, 2*diskspace.MinInodes)
	x.s.collect(x.led, true, "the other results", func() bool { return x.led.finished(lease) == 3 })
	if r := x.led.results[lease][2]; r.outcome != 0 || r.reason != "" {
		t.Errorf("%+v", r)
	}
}
