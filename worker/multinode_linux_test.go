// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestMultiNodeAdoption: ranks outlive their agent, and the next one knows the start
// that they have had. Ranks that waited for it are handed back.
func TestMultiNodeAdoption(t *testing.T) {
	t.Parallel()
	x := supervisedSite(t, 4)
	job := multiNodeJob(2, 2, func(s *volleyv1.JobSpec) {
		s.Run = `echo $RANK >> ` + x.dir + `/ran; while [ ! -e ` + x.dir + `/go ]; do sleep 0.01; done`
	})
	x.s.send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{job}, Grants: []*volleyv1.Grant{multiNodeGrant(5, job, 0)}})
	x.s.awaitReady(5)
	x.s.send(&volleyv1.ConnectResponse{GangStarts: []*volleyv1.GangStart{startOf(5, 2)}})
	x.s.collect(x.led, true, "starts", func() bool { return size(x.led.started, 5) == 2 })
	awaitLines(t, filepath.Join(x.dir, "ran"), "0")
	awaitLines(t, filepath.Join(x.dir, "ran"), "1")
	waiting := multiNodeJob(2, 1)
	waiting.Job, waiting.JobId = 2, "2"
	x.s.send(&volleyv1.ConnectResponse{Jobs: []*volleyv1.WorkerJob{waiting}, Grants: []*volleyv1.Grant{multiNodeGrant(6, waiting, 0)}})
	x.s.awaitReady(6)
	x.replace(4)
	held := x.s.hello.GetHeld()
	if len(held) == 0 || held[0].GetLeaseId() != 5 {
		t.Fatalf("held: %v", held)
	}
	if diff := cmp.Diff([]uint64{0, 2}, held[0].GetRunning()); diff != "" {
		t.Errorf("running (-want +got):\n%s", diff)
	}
	for _, h := range held[1:] {
		if len(h.GetUnfinished()) > 0 {
			t.Errorf("held beside it: %v", h)
		}
	}
	if r := x.s.awaitReady(5).GetStarted(); string(r.GetSecret()) != "secret" || r.GetMasterPort() != 4711 || r.GetMasterAddr() != "10.0.0.7" {
		t.Errorf("started: %v", r)
	}
	kept := filepath.Join(x.dir, "gangs", "5")
	if _, err := os.Stat(kept); err != nil {
		t.Error(err)
	}
	touchFile(t, filepath.Join(x.dir, "go"))
	x.s.collect(x.led, true, "results", func() bool { return x.led.finished(5) == 2 })
	for i, r := range x.led.results[5] {
		if r.outcome != volleyv1.Outcome_OUTCOME_UNSPECIFIED {
			t.Errorf("rank %d: %+v", i, r)
		}
	}
	poll(t, "the end of what was kept", func() bool {
		_, err := os.Stat(kept)
		return os.IsNotExist(err)
	})
	if dirs := x.workDirs(); len(dirs) != 0 {
		t.Errorf("work directories are left: %v", dirs)
	}
}
