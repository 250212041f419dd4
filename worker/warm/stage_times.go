// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"errors"
	"time"
)

// maxStageSeconds bounds a number in "times", far below what a time.Duration holds.
const maxStageSeconds = 1e8

// StageTimes says how long the program's model has run, and how long it has waited for each other stage.
type StageTimes struct{ Reading, Preparing, Model, Writing time.Duration }

func (t *StageTimes) add(more StageTimes) {
	*t = StageTimes{t.Reading + more.Reading, t.Preparing + more.Preparing, t.Model + more.Model, t.Writing + more.Writing}
}

// parseStageTimes reads the value of "times".
func parseStageTimes(value []byte) (StageTimes, error) {
	var t struct{ Reading, Preparing, Model, Writing float64 }
	if !decodeObject(value, &t) || min(t.Reading, t.Preparing, t.Model, t.Writing) < 0 ||
		max(t.Reading, t.Preparing, t.Model, t.Writing) > maxStageSeconds {
		return StageTimes{}, errors.New(`want seconds for "times", like {"reading": 0.1, "preparing": 2.5, "model": 9, "writing": 0}`)
	}
	duration := func(seconds float64) time.Duration { return time.Duration(seconds * float64(time.Second)) }
	return StageTimes{duration(t.Reading), duration(t.Preparing), duration(t.Model), duration(t.Writing)}, nil
}
