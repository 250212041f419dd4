// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/volley-batch/volley/internal/job/jobfile"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// addScriptToPool gives a new pool the options of the job's sbatch script, and a name that tells it from
// the pools of other scripts.
func addScriptToPool(pool *volleyv1.Pool, j *jobfile.Loaded) {
	slurm, isOwn := pool.GetProvider().GetSlurm(), j.Spec.GetSbatch().GetOwnAllocation()
	if slurm == nil || len(j.SbatchOptions) == 0 && !isOwn {
		return
	}
	slurm.Options, slurm.OneWorker = slices.Concat(j.SbatchOptions, slurm.Options), isOwn
	pool.Name += fmt.Sprintf("-%.3x", sha256.Sum256(fmt.Appendf(nil, "%q %t", j.SbatchOptions, isOwn)))
}
