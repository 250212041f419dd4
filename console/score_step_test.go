// SPDX-License-Identifier: Apache-2.0

package console

import (
	"testing"

	"github.com/volley-batch/volley/internal/cluster/pki"
)

func TestPagesShowTheBestStep(t *testing.T) {
	t.Parallel()
	const jobFile = `name: epochs
run: printf 'epoch,val,test\n1,9,70\n2,{seed},3{seed}\n3,8,80\n' > log.csv
sweep: {params: {seed: [1, 2]}}
metric: {name: val, goal: min, score: best`
	u := sharedCluster.signIn(t, pki.Submitter, "epochs")
	job := "jobs/" + u.run(jobFile+"}")
	u.get(job, "best_step", "test_at_best", ">31<", ">32<")
	u.get(job+"/sweep", "best_step", "test_at_best", ">31<")
	u.get(job+"/tasks/1", "At the best step", "test_at_best", ">32<")
	u.get(job+"/results.csv", ",best_step,test_at_best", ",2,31")
	for address, want := range map[string]string{"": "31 32", "&where=best_step>1": "31 32", "&over=seed": "31.5"} {
		if got := findGroups(u.get(job+"/sweep?metric=test_at_best"+address), `<td title="[^"]*"><b>([^<]*)`); got != want {
			t.Errorf("%q: the ranking has %q, want %q", address, got, want)
		}
	}
	grouped := "jobs/" + u.run(jobFile+", over: seed}")
	u.get(grouped, ">31.5<")
	u.get(grouped+"/sweep", ">31.5<")
}
