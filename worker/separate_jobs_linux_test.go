// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"os"
	"path/filepath"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestSeparateJobIsAdopted: its spec is in no file, and a job that is queued behind it waits for its end
// although the node has room.
func TestSeparateJobIsAdopted(t *testing.T) {
	t.Parallel()
	x := supervisedSite(t, 2)
	ran := filepath.Join(x.dir, "ran")
	x.s.send(&volleyv1.ConnectResponse{
		Jobs: []*volleyv1.WorkerJob{jobOf(1, 1, &volleyv1.JobSpec{
			Run: "echo began >> " + ran + "; while [ ! -e " + x.dir + "/go ]; do sleep 0.01; done; echo ended >> " + ran,
		})},
		Grants: []*volleyv1.Grant{grantOf(1, 1, 0, 1)},
	})
	x.s.collect(x.led, true, "the start", func() bool { return size(x.led.started, 1) == 1 })
	awaitLines(t, ran, "began")
	if files, _ := os.ReadDir(filepath.Join(x.dir, "jobs")); len(files) > 0 {
		t.Errorf("the job has a file: %v", files)
	}
	poll(t, "all answers", func() bool { return x.r.agent.Pending() == 0 })
	x.replace(2)
	queued, beside := grantOf(2, 1, 0, 1), grantOf(3, 1, 0, 1)
	queued.Job, queued.Slot, beside.Job = 2, 1, 3
	x.s.send(&volleyv1.ConnectResponse{
		Jobs:   []*volleyv1.WorkerJob{jobOf(2, 1, &volleyv1.JobSpec{Run: "grep ended " + ran}), jobOf(3, 1, &volleyv1.JobSpec{Run: "touch " + x.dir + "/go"})},
		Grants: []*volleyv1.Grant{queued, beside},
	})
	x.s.collect(x.led, true, "the ends", func() bool { return x.led.finished(1)+x.led.finished(2)+x.led.finished(3) == 3 })
	for lease := uint64(1); lease <= 3; lease++ {
		if r := x.led.results[lease][0]; r.outcome != 0 || r.exit != 0 {
			t.Errorf("lease %d: %+v", lease, r)
		}
	}
}
