// SPDX-License-Identifier: Apache-2.0

package finding

import (
	"fmt"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// OfSilence returns the finding about an unusual silence, or nil for nil.
func OfSilence(s *volleyv1.Silence) *volleyv1.Finding {
	if s == nil {
		return nil
	}
	return TaskSilent.NewWithRemedy(s.GetTask(), render.Silence(s), render.SilenceRemedy(s), "silent_ms", fmt.Sprint(s.GetSilentMs()))
}
