// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"fmt"
	"strings"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// minWaitShare is the share of the time from which waiting for a stage is worth a remedy.
	minWaitShare = 0.15
	// minTotal is the least time that is shown. Before, the first batch decides the shares.
	minTotal = time.Second
	// A job that has done fewer than fewRecords needs minTotalOfFew, since a model's first call is slow.
	fewRecords    = 100
	minTotalOfFew = 30 * time.Second
)

// isTiny reports whether a job has done too little for its times to say anything about a larger one.
func isTiny(records uint64, total time.Duration) bool {
	return total < minTotal || (records < fewRecords && total < minTotalOfFew)
}

// StageTimeLines say where the time of a job's warm programs went, and what would make it faster.
func StageTimeLines(j *volleyv1.Job) []string {
	const model = 2
	t := j.GetStageTimes()
	stages := [...]struct {
		name, remedy string
		us           uint64
	}{
		{"reading", "read fewer `columns`, or raise `concurrency`", t.GetReadingUs()},
		{"preparing", "raise `threads` and `cpu`", t.GetPreparingUs()},
		{"model", "", t.GetModelUs()},
		{"writing", "write fewer or smaller columns, or raise `cpu`", t.GetWritingUs()},
	}
	total, longestWait := 0.0, stages[0]
	for i, s := range stages {
		total += float64(s.us)
		if i != model && s.us > longestWait.us {
			longestWait = s
		}
	}
	if isTiny(j.GetRecords().GetDone(), time.Duration(total)*time.Microsecond) {
		return nil
	}
	var shares []string
	for _, s := range stages {
		shares = append(shares, fmt.Sprintf("%s %.0f%%", s.name, 100*float64(s.us)/total))
	}
	lines := []string{"time: " + strings.Join(shares, ", ")}
	if float64(longestWait.us) >= minWaitShare*total {
		return append(lines, "the model waits for "+longestWait.name+": "+longestWait.remedy)
	}
	return append(lines, "the model sets the pace: try a larger `batch`, or raise `concurrency` if there are more GPUs or cores")
}
