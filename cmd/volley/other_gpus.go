// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"os"
	"runtime"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/worker/gpu"
)

// adviseOnOtherGPUs returns the remedy for a local job that cannot start because the machine's GPU is not NVIDIA's, or "".
func adviseOnOtherGPUs(ctx context.Context, s *session, id string) string {
	advice := gpu.OtherVendorAdvice("/", runtime.GOOS+"/"+runtime.GOARCH, os.Getenv)
	if advice == "" {
		return ""
	}
	job, err := s.Job(ctx, client.Ref{ID: id})
	if err != nil || job.GetSpec().GetResources().GetGpu() == 0 {
		return ""
	}
	if devices, err := s.Devices(ctx, ""); err != nil || len(devices) > 0 {
		return ""
	}
	return advice
}
