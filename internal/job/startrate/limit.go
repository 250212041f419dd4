// SPDX-License-Identifier: Apache-2.0

package startrate

import (
	"slices"
	"strconv"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// namePrefix has a colon, which no name of a user's limit has. Journals contain it.
const namePrefix = "job:"

// LimitName returns the name of a job's own limit.
func LimitName(job uint64) string { return namePrefix + strconv.FormatUint(job, 10) }

// IsLimitName reports whether a limit is some job's own.
func IsLimitName(name string) bool { return strings.HasPrefix(name, namePrefix) }

// ToRate returns the rate of the limit.
func ToRate(r *volleyv1.StartRate) *volleyv1.Rate {
	return &volleyv1.Rate{Dimension: "requests", Amount: r.GetStarts(), WindowMs: r.GetWindowMs()}
}

// ListUses returns all limits under which a task needs a permit to start. The job's own comes last, so the others keep
// their positions. The result must not be written to.
func ListUses(job uint64, spec *volleyv1.JobSpec) []*volleyv1.LimitUse {
	if spec.GetStartRate() == nil {
		return spec.GetLimits()
	}
	return append(slices.Clip(spec.GetLimits()), &volleyv1.LimitUse{Name: LimitName(job)})
}
