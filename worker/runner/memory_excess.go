// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"strconv"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// describeMemoryExcess names the limit, in bytes, of a task that has exceeded it; nil: it has not. The text is the same for all
// tasks of a job, so that its summary has it once.
func describeMemoryExcess(res *Result, limit int64, sumWasAbove bool) *volleyv1.Finding {
	describe := func(kind *finding.Kind, text string) *volleyv1.Finding {
		return kind.New("resources.memory", text+render.Bytes(limit), "limit_bytes", strconv.FormatInt(limit, 10))
	}
	switch {
	case res.Reason == ReasonOutOfMemory:
		return describe(finding.MemoryLimitExceeded, "killed at the memory limit of ")
	case sumWasAbove:
		return describe(finding.MemorySumAboveLimit, "the processes of a task together held more than the memory limit of ")
	default:
		return nil
	}
}
