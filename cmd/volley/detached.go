// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/detached"
	"github.com/volley-batch/volley/internal/job/builtin"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// detachedMain is a process that ssh starts on a host.
func detachedMain(ctx context.Context, operation string) int {
	host := detached.Host{Version: version(), FindServer: findCoordinator}
	stdio := struct {
		io.Reader
		io.Writer
	}{os.Stdin, os.Stdout}
	if err := host.Main(ctx, operation, stdio); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return exitUnreachable
	}
	return exitOK
}

// deliverResults writes the results.to and outputs.to of the ended jobs that have run without this machine, and returns the others.
func deliverResults(ctx context.Context, a *app, s *session, jobs []*volleyv1.Job) (others []*volleyv1.Job, err error) {
	if !s.HasUsedHosts() {
		return jobs, nil
	}
	for _, job := range jobs {
		d, jobErr := s.Job(ctx, client.Ref{ID: job.GetId()})
		if builtin.IsRemotePool(detached.PoolOfJob(d.GetSpec())) {
			jobErr = restoreOutputs(ctx, a, s, job, d.GetSpec())
		} else {
			others = append(others, job)
		}
		err = errors.Join(err, jobErr)
	}
	return others, err
}

// findRelocation changes nothing unless another laptop has submitted the job, or its folder has been moved.
func findRelocation(s *session, spec *volleyv1.JobSpec) detached.Relocation {
	if !s.HasUsedHosts() {
		return detached.Relocation{}
	}
	return detached.FindRelocation(s.Dir(), spec)
}
