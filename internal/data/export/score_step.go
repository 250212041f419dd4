// SPDX-License-Identifier: Apache-2.0

package export

import (
	"strconv"

	"github.com/volley-batch/volley/internal/data/rows"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// BestStepName is the column of the step that `score: best` has chosen.
	BestStepName = "best_step"
	// AtBestSuffix follows the name of a metric in the column of its value at that step.
	AtBestSuffix = "_at_best"
	// ScoreStepPrefix stands before the name of one of those columns if a parameter or a reported value has that name.
	ScoreStepPrefix = "score."
)

// ScoreStepColumns returns those columns of a task as a JSON object; empty: it has no such step.
func ScoreStepColumns(task *volleyv1.Child) string {
	step := task.GetScoreStep()
	if step == nil {
		return ""
	}
	object := strconv.AppendUint([]byte(`{"`+BestStepName+`":`), step.GetStep(), 10)
	members, _ := rows.AppendMembers(nil, step.GetValues()) // what is no object has no columns
	for _, m := range members {
		object = textValue(rows.Unquote(m.Key) + AtBestSuffix).appendJSON(append(object, ','))
		object = append(append(object, ':'), m.Value...)
	}
	return string(append(object, '}'))
}
