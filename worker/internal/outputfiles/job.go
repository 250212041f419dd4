// SPDX-License-Identifier: Apache-2.0

package outputfiles

import "context"

type jobKey struct{}

// WithJob returns a context that tells a PutFunc for which job it stores.
func WithJob(ctx context.Context, job uint64) context.Context {
	return context.WithValue(ctx, jobKey{}, job)
}

// JobOf returns the job of WithJob, or 0.
func JobOf(ctx context.Context) uint64 {
	job, _ := ctx.Value(jobKey{}).(uint64)
	return job
}
