// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"context"
	"strings"
	"testing"
)

func TestJobsForOlderClusters(t *testing.T) {
	t.Parallel()
	dir := tree(t, map[string]string{"a.jpg": "cat", "t.txt": strings.Repeat(strings.Repeat("x", 1023)+"\n", 2100), "job.sbatch": "#!/bin/sh\n#SBATCH --time=5\ntrue\n"})
	for _, isOld := range []bool{false, true} {
		o := Options{Remote: true, SendData: true, IsClusterOld: func(context.Context) bool { return isOld }}
		o.FindSlurmPool = func(context.Context, string) *SlurmPool { return &SlurmPool{IsElsewhere: true} }
		for _, job := range []string{"run: cat {path}\nmap: {over: '*.jpg'}", "run: wc {records}\nmap: {over: t.txt, shard: {rows: 1000}}"} {
			l := loadIn(t, dir, job, o)
			if hasSentRecords(l.Spec.GetSpace().GetMap()) != isOld || (len(l.UnsentData()) == 0) != isOld {
				t.Errorf("%q, old cluster: %t; want copies only for that, and else a bundle", job, isOld)
			}
		}
		if got := loadIn(t, dir, "command: [sh, job.sbatch]", o).Spec.GetSbatch(); (got == nil) != isOld {
			t.Errorf("old cluster: %t; sbatch is %v", isOld, got)
		}
	}
}
