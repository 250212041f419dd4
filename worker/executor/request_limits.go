// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// MakesRequestsUnder reports whether a job names a limit for the HTTP requests of its tasks.
func MakesRequestsUnder(spec *volleyv1.JobSpec, limit string) bool {
	variable := upstreamVariable + strings.ToUpper(strings.ReplaceAll(limit, "-", "_"))
	return slices.ContainsFunc(spec.GetEnv(), func(e *volleyv1.EnvVar) bool { return e.GetName() == variable }) ||
		slices.ContainsFunc(spec.GetProxy(), func(h *volleyv1.ProxiedHost) bool { return h.GetLimit() == limit })
}
