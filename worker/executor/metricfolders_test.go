// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"os"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestOwnFilesInWorkdir(t *testing.T) {
	host, _ := os.Hostname()
	task := &Task{}
	task.Size, task.Spec = 20, &volleyv1.JobSpec{Workdir: "/w", Run: `train --seed {index} --out=runs/{index} --name "exp$VOLLEY_INDEX" /w/abs/{index}`}
	var visits workdirVisits
	owner := fileOwner{task: task, dir: "/w", named: ownPaths(&execution{task: task, index: 1}), visit: visits.begin("/w", 1), pids: map[int]bool{77: true}}
	for name, want := range map[string]bool{
		"runs/1/log.csv": true, "runs/10/log.csv": false, "logs/exp1.csv": true, "logs/exp1.5.csv": false, "abs/1/log.csv": true, "other/1/log.csv": false,
		"events.out.tfevents.5." + host + ".77.0": true, "events.out.tfevents.5." + host + ".78.0": false, "events.out.tfevents.5.x" + host + ".77.0": false,
	} {
		if got := owner.isOwn(name); got != want {
			t.Errorf("%s: %v", name, got)
		}
	}
	task.Size = 1
	visits.begin("/elsewhere", 2)
	if !owner.isOwn("log.csv") {
		t.Error("the only task does not own a file")
	}
	visits.end(visits.begin("/w", 2))
	if owner.isOwn("log.csv") {
		t.Error("it owns what another job may have written")
	}
}
