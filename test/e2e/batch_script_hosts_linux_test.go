// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"testing"

	"github.com/volley-batch/volley/internal/testing/hoststest"
)

// TestBatchScriptOnHost wants a host that shares no files to look like one that does.
func TestBatchScriptOnHost(t *testing.T) {
	t.Parallel()
	lab := hoststest.New(t)
	lab.AddHost("gpu1").Install(volley)
	u := newLaptopUser(t, lab)
	const on = "ssh:gpu1 --binary volley" + detachedFlags
	wantFile := func(name, want string) {
		t.Helper()
		if got, err := os.ReadFile(u.dir + "/" + name); string(got) != want {
			t.Errorf("%s has %q (%v), want %q", name, got, err, want)
		}
	}

	// The log and the files of a failure come back, and the next run goes on from them.
	u.write("train.sbatch", "#!/bin/bash\n#SBATCH -o logs/%j.out\n[ -e save.txt ] && exec cat save.txt\necho half | tee save.txt\nexit 3\n")
	wantRefusal(u, 3, "exit code 3", "run", "train.sbatch", "--on", on)
	wantFile("logs/1.out", "half\n")
	u.wantOutput("half", "run", "train.sbatch", "--on", on)

	// A script finds what its dependency has written, before that has come back.
	u.write("parts.sbatch", "#!/bin/sh\n#SBATCH --array=2,4\necho $SLURM_ARRAY_TASK_ID > part-$SLURM_ARRAY_TASK_ID\n")
	u.write("join.sbatch", "#!/bin/sh\ncat part-* > joined\n")
	u.wantOutput("job 3 submitted", "submit", "--hold", "parts.sbatch", "--on", on)
	u.wantOutput("job 4 submitted", "submit", "--dependency=afterok:3", "join.sbatch", "--on", on)
	u.mustRun("release", "3")
	u.mustRun("wait", "4")
	wantFile("joined", "2\n4\n")
}
