// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"context"
	"os"

	"github.com/volley-batch/volley/internal/job/gpulib"
	"github.com/volley-batch/volley/internal/job/gpuname"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// formatOfVisibleGPUs is the job format of the first coordinators that heed JobSpec.visible_gpus.
const formatOfVisibleGPUs = 10

// recordVisibleGPUs gives a local job the GPUs that this shell has chosen. They go with the job, since the worker of
// another command may run its tasks.
func recordVisibleGPUs(ctx context.Context, s *Submitter, spec *volleyv1.JobSpec) *volleyv1.Finding {
	spec.VisibleGpus = nil
	if s.Embedded != nil && spec.GetPlacement().GetPool() == "" && gpulib.AsksForGPUs(spec) {
		spec.VisibleGpus = gpuname.ReadVisibleList(os.LookupEnv)
	}
	spec.CountsGpusByBus = spec.VisibleGpus != nil && os.Getenv("CUDA_DEVICE_ORDER") == "PCI_BUS_ID"
	if spec.VisibleGpus == nil || s.Embedded.IsOwner() {
		return nil
	}
	if info, err := s.Client.ServerInfo(ctx); err != nil || info.GetJobFormat() >= formatOfVisibleGPUs {
		return nil // the submit reports an error
	}
	return finding.OlderCluster.New("CUDA_VISIBLE_DEVICES", "an older volley runs the jobs of this folder, and does not keep to CUDA_VISIBLE_DEVICES")
}
