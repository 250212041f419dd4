// SPDX-License-Identifier: Apache-2.0

package jobfile

import "cmp"

// addGPUHints tells workers what they need to warn a job from which GPUs are hidden, or whose PyTorch does not fit them.
func addGPUHints(pi *programInputs, root *node) {
	pi.spec.DeclinesGpus = pi.spec.GetResources().GetGpu() == 0 && root.get("resources").get("gpu") != nil
	if pi.o.Register { // its jobs may have another command
		return
	}
	for _, finder := range pi.finders {
		pi.spec.GpuLibrary = cmp.Or(pi.spec.GpuLibrary, finder.Python.GPULibrary)
	}
}
