// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"cmp"
	"crypto/sha256"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/inputdiff"
	"github.com/volley-batch/volley/internal/job/inputtree"
	"github.com/volley-batch/volley/internal/job/ownfiles"
	"github.com/volley-batch/volley/internal/job/provenance"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// commandIdentity is sharding.JobIdentity without the inputs, with the workdir as it is called in the job now.
func commandIdentity(spec, now *volleyv1.JobSpec) sharding.ID {
	rest := WithoutInputs(spec)
	rest.Workdir = WorkdirAfterMove(spec, now)
	if spec.GetEnvironment().GetChosen() { // no other is part of the identity
		rest.Environment = ownfiles.OtherEnvironment(spec.GetEnvironment())
	}
	if ComparesLoginByUse(spec, now) {
		rest.LoginEnv = now.GetLoginEnv()
	}
	rest.MultiNode = sharding.RanksForReuse(spec, now)
	adoptRereadSettings(rest, now)
	return sharding.JobIdentity(rest)
}

// WithTemplatesOf returns a copy of an earlier spec with the command, the variables and the swept keys of a new one. It
// is only for sharding.JobIdentity, and has no points.
func WithTemplatesOf(earlier, now *volleyv1.JobSpec) *volleyv1.JobSpec {
	out := inputtree.ShallowCopy(earlier)
	out.Command = now.GetCommand()
	out.Run = now.GetRun()
	out.Env = now.GetEnv()
	sweep := &volleyv1.Sweep{Wandb: earlier.GetSpace().GetSweep().GetWandb(), ConfigFiles: now.GetSpace().GetSweep().GetConfigFiles()}
	out.Space = &volleyv1.Space{Kind: &volleyv1.Space_Sweep{Sweep: sweep}}
	return out
}

// IdentifyProgram returns an id that is equal for two earlier jobs of a new one if their sharding.JobIdentity is.
// It reads only the inputs in which they differ from the new job, and is never zero.
func IdentifyProgram(now, earlier *Job) sharding.ID {
	rest := sharding.JobIdentity(WithoutInputs(earlier.Spec))
	inputs := now.diffFrom(earlier).Identity()
	sum := sha256.Sum256(append(rest[:], inputs[:]...))
	return sharding.ID(sum[:len(rest)])
}

// HaveSameProgram reports whether two jobs have one sharding.JobIdentity, apart from the version of Volley that they use.
func HaveSameProgram(a, b *volleyv1.JobSpec) bool {
	hasOtherInputs := inputdiff.Compare(a, b).Identity() != [sha256.Size]byte{}
	identify := func(spec, other *volleyv1.JobSpec) sharding.ID {
		rest := WithoutInputs(spec)
		if hasOtherInputs {
			rest.Inputs = ownfiles.OtherInputs(spec, other)
		}
		rest.Environment = ownfiles.OtherEnvironment(spec.GetEnvironment())
		return sharding.JobIdentity(rest)
	}
	return identify(a, b) == identify(b, a)
}

// WithoutInputs returns a copy of spec that shares all its other fields: the space may have megabytes.
func WithoutInputs(spec *volleyv1.JobSpec) *volleyv1.JobSpec {
	out := inputtree.ShallowCopy(cmp.Or(spec, &volleyv1.JobSpec{}))
	out.Inputs = nil
	return out
}

// IdentityBeforeMove returns the sharding.JobIdentity that a job has where its environments were made.
func IdentityBeforeMove(spec *volleyv1.JobSpec) sharding.ID {
	j := &Job{Spec: spec}
	before := WithoutInputs(spec)
	relateJobs(j, nil)
	before.Inputs = slices.Clone(spec.GetInputs())
	for i, in := range before.Inputs {
		if !in.GetArchive() && !in.GetDirectory() {
			continue
		}
		if w := j.recordedPath(sharding.InputName(in)); w != nil && w.GetChangedAt() == 0 { // a folder of data has times
			before.Inputs[i] = &volleyv1.Input{Path: in.GetPath(), Identity: w.GetDigest()}
		}
	}
	return sharding.JobIdentity(before)
}

// ranOnSlurm reports whether an earlier job was in a pool of `--on slurm`, or in that of a job that is on Slurm now.
func ranOnSlurm(earlier, now *volleyv1.JobSpec) bool {
	pool := earlier.GetPlacement().GetPool()
	return strings.HasPrefix(pool, "on.slurm-") || pool != "" && pool == now.GetPlacement().GetPool()
}

// WorkdirAfterMove returns where the workdir of an earlier job is now, if it has moved with the project.
func WorkdirAfterMove(earlier, now *volleyv1.JobSpec) string {
	dir := earlier.GetWorkdir()
	// Older clients gave the tasks of an sbatch script directories of their own. Their results in a pool still count.
	if dir == "" && now.GetSbatch().GetImpliedWorkdir() && earlier.GetSbatch() == nil && ranOnSlurm(earlier, now) {
		return now.GetWorkdir()
	}
	if dir == "" || dir == now.GetWorkdir() || !provenance.SameFolder(earlier, now) {
		return dir
	}
	rel, err := filepath.Rel(earlier.GetSubmitDir(), dir)
	if moved := filepath.Join(now.GetSubmitDir(), rel); err == nil && moved == now.GetWorkdir() {
		return moved
	}
	return dir
}
