// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"

	"github.com/volley-batch/volley/cmd/internal/pools"
	"github.com/volley-batch/volley/internal/job/jobfile"
)

// findSlurmPool is jobfile.Options.FindSlurmPool. The pools of a cluster do not count: they have another's account.
func findSlurmPool(ctx context.Context, a *app, from *jobSource, poolOfJob string) *jobfile.SlurmPool {
	found := &jobfile.SlurmPool{Provider: from.Target.GetProvider()}
	if name := cmp.Or(from.Pool, poolOfJob); found.Provider != nil {
		found.IsNew, found.IsElsewhere = true, from.SendData
	} else if name != "" && from.StateDir != "" {
		_ = askExistingCoordinator(ctx, a, nil, func(s *session) error { // the submit reports a lasting error
			info, err := pools.Find(ctx, s.Client, name)
			found.Provider, found.IsElsewhere = info.GetPool().GetProvider(), s.embedded == nil
			return err
		})
	}
	if found.Provider.GetSlurm() == nil {
		return nil
	}
	return found
}
