// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/aws/awsid"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/devices"
)

// appendEnvDefaults appends, as NAME=VALUE, the variables that make common programs fit a task. The image and the
// job may replace them. They are set here and not in the spec, so they are no part of the identity of a point.
func appendEnvDefaults(env []string, spec *volleyv1.JobSpec) []string {
	if awsid.RunsAsOnAws(spec) {
		return env // AWS Batch sets none of them
	}
	// Python keeps back what it prints to anything but a terminal, and loses it when it is killed.
	env = append(env, "PYTHONUNBUFFERED=1")
	resources := spec.GetResources()
	hasAllCPUs := resources.GetExclusive() && resources.GetCpuMilli() == 0
	if hasAllCPUs || spec.GetMultiNode() != nil { // for ranks see multinode.Rank.AddVariables
		return env
	}
	if spec.GetBatchScript() != nil && spec.GetSbatch().GetOwnAllocation() { // Slurm may give it more CPUs than it has named
		return env
	}
	// Otherwise each task starts a thread for every CPU of the node. OpenBLAS and MKL read this variable too. Their
	// own ones are left unset, because they would overrule a program that sets this one.
	return append(env, "OMP_NUM_THREADS="+strconv.FormatInt(max(1, resources.GetCpuMilli()/1000), 10))
}

// withoutGPUChoice returns the variables of an image without those that choose GPUs. They were meant for the
// machine on which it was built, and would send all tasks to the same GPU.
func withoutGPUChoice(imageEnv []string, byNumber bool) []string {
	return slices.DeleteFunc(slices.Clone(imageEnv), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return devices.ChoosesGPUs(name, byNumber)
	})
}
