// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/envtest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

const gatherProgram = `import os
from mpi4py import MPI
ranks = MPI.COMM_WORLD.gather(os.environ["SLURM_PROCID"])
if ranks:
    print("ranks", *ranks)
`

//test:system
func TestSrunStartsMPIProgram(t *testing.T) {
	if waittest.Command(t, "/usr/bin/python3", "-c", "import mpi4py").Run() != nil {
		envtest.Missing(t, "there is no python3-mpi4py: `make deps` installs it")
	}
	k := newTestTask(t, "set -e; srun python3 gather.py; srun -n1 python3 gather.py", "--nodes=2", "--ntasks=3")
	k.env = []string{"HOME=" + k.dir}
	k.check(os.WriteFile(filepath.Join(k.dir, "gather.py"), []byte(gatherProgram), 0o600))
	k.run(succeeds)
	var results []string
	for line := range strings.Lines(k.stdout.String()) {
		if strings.HasPrefix(line, "ranks") { // Open MPI may warn of the machine
			results = append(results, line)
		}
	}
	checkEqual(t, "output", results, []string{"ranks 0 1 2\n", "ranks 0\n"})
}
