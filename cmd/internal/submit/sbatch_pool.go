// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/embedded"
	"github.com/volley-batch/volley/internal/job/jobfile"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// addScriptToPool gives a new pool the options of the job's sbatch script, and a name that tells it from
// the pools of other scripts.
func addScriptToPool(pool *volleyv1.Pool, j *jobfile.Loaded) {
	if j.ScriptPool != nil {
		replacePool(pool, j.ScriptPool)
		return
	}
	slurm, isOwn := pool.GetProvider().GetSlurm(), j.Spec.GetSbatch().GetOwnAllocation()
	if slurm == nil {
		return
	}
	hasMaximum := pool.Scaling != nil && pool.Scaling.MaxMachines != nil
	if j.SbatchMachines > 0 && !hasMaximum {
		pool.Scaling = cmp.Or(pool.GetScaling(), &volleyv1.Scaling{})
		pool.Scaling.MaxMachines = new(j.SbatchMachines)
		pool.Name += "-array"
	}
	if len(j.SbatchOptions) == 0 && !isOwn {
		return
	}
	slurm.Options, slurm.OneWorker = slices.Concat(j.SbatchOptions, slurm.Options), isOwn
	pool.Name += fmt.Sprintf("-%.3x", sha256.Sum256(fmt.Appendf(nil, "%q %t", j.SbatchOptions, isOwn)))
}

// replacePool turns the pool of --on into that of a batch script. A named one stays as it is at the coordinator.
func replacePool(pool, ofScript *volleyv1.Pool) {
	settings, _ := proto.MarshalOptions{Deterministic: true}.Marshal(ofScript) // the coordinator refuses what is not UTF-8
	sum := sha256.Sum256(append(settings, pool.GetName()...))
	if isNamed := pool.GetProvider() == nil; isNamed {
		pool.Name = embedded.RunPoolPrefix + "slurm"
	}
	pool.Name += fmt.Sprintf("-%.4x", sum)
	pool.Provider = ofScript.GetProvider()
	pool.Scaling = ofScript.GetScaling()
}
