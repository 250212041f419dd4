// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// noGPU are the values with which a job says that it wants no GPU: "" and "-1" for CUDA (CUDA C++
// Programming Guide 12, "CUDA Environment Variables"), the others for containers (NVIDIA Container Toolkit
// 1.17, "GPU Enumeration").
var noGPU = []string{"", "-1", "none", "void"}

// checkGPUVariables reports the job's own variables that choose GPUs. They hold on the worker, whichever
// GPUs a task is given. spec has the values of `passEnv`.
func checkGPUVariables(r *report, spec *volleyv1.JobSpec, root *node) {
	byNumber := func(res *volleyv1.Resources) bool { return res.GetGpuRequest().GetByNumber() }
	groups, groupNodes := spec.GetMultiNode().GetGroups(), listItems(root.get("multiNode").get("groups"))
	anyByNumber := byNumber(spec.GetResources())
	for i, g := range groups {
		res := g.GetResources()
		if res == nil {
			res = spec.GetResources()
		}
		anyByNumber = anyByNumber || byNumber(res)
		written := groupNodes[i].get("env").entriesByKey()
		for _, v := range g.GetEnv() {
			if e := written[v.GetName()]; e != nil {
				checkGPUVariable(r, v, e.key, keyPath(indexPath("multiNode.groups", i)+".env", v.GetName()), byNumber(res))
			}
		}
	}
	passed, written := listItems(root.get("passEnv")), root.get("env").entriesByKey()
	for _, v := range spec.GetEnv() {
		if e := written[v.GetName()]; e != nil {
			checkGPUVariable(r, v, e.key, keyPath("env", v.GetName()), anyByNumber)
		} else if i := slices.IndexFunc(passed, func(n *node) bool { return n.text == v.GetName() }); i >= 0 {
			checkGPUVariable(r, v, passed[i], indexPath("passEnv", i), anyByNumber)
		}
	}
}

// checkGPUVariable checks the variable v, which n names, for tasks that may have their GPUs by number.
func checkGPUVariable(r *report, v *volleyv1.EnvVar, n *node, path string, byNumber bool) {
	name, value := v.GetName(), v.GetValue()
	isCUDA, isPassed := name == "CUDA_VISIBLE_DEVICES", strings.HasPrefix(path, "passEnv")
	switch {
	case byNumber && (isCUDA || name == "CUDA_DEVICE_ORDER" && value != "PCI_BUS_ID"):
		r.errorf(n, path, "remove the variable", "%s cannot be set together with gpu.byNumber, which sets it", name)
	case !isCUDA && name != "NVIDIA_VISIBLE_DEVICES":
	case isPassed:
		r.warn(n.location(), finding.GPUVariableReplaced.NewWithRemedy(name,
			fmt.Sprintf("%s=%s is about the GPUs of this machine, but replaces what each task is given", name, clip(value, 60)),
			"remove it, and ask for GPUs with `resources: {gpu: 1}`"))
	case !slices.Contains(noGPU, value):
		r.warn(n.location(), finding.GPUVariableReplaced.NewWithRemedy(name,
			name+" replaces the GPUs that each task is given: on a node that does not isolate GPUs, tasks may use those of others",
			"remove it; if the program needs numbers, write `resources: {gpu: {byNumber: true}}`"))
	}
}
