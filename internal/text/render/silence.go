// SPDX-License-Identifier: Apache-2.0

package render

import (
	"strings"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Silence says for how long tasks have been silent: "task 3:1 has been silent for 14m (its longest pause before was 4s)".
func Silence(s *volleyv1.Silence) string {
	noun := "job "
	if strings.Contains(s.GetTask(), ":") {
		noun = "task "
	}
	text := noun + s.GetTask() + " has been silent for " + WholeSeconds(s.GetSilentMs())
	if s.GetSinceStart() {
		text += ", since its start"
	} else if s.GetLongestPauseMs() > 0 {
		text += " (its longest pause before was " + WholeSeconds(s.GetLongestPauseMs()) + ")"
	}
	if s.GetTasks() > 1 {
		text += ", the longest of " + Plural(s.GetTasks(), "silent task")
	}
	return text
}

// SilenceRemedy says what to do about a silence, and what will happen by itself.
func SilenceRemedy(s *volleyv1.Silence) string {
	text := "`volley why " + s.GetTask() + " --stacks` shows where it is; "
	if s.GetLimitMs() == 0 {
		return text + "with `silenceTimeout` in the job file, a silent attempt is ended and retried"
	}
	return text + "its silenceTimeout ends the attempt after " + WholeSeconds(s.GetLimitMs()) + " of silence"
}

// WholeSeconds is Duration for milliseconds that are measured only to the second.
func WholeSeconds(ms int64) string {
	return Duration((time.Duration(ms) * time.Millisecond).Round(time.Second))
}
