// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"slices"
	"strings"
	"syscall"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// hasStartError reports whether a task could not start because of one of these errors of the system. They come through
// the sandbox's helper and the supervisor, which keep only the system's words.
func hasStartError(r *Result, errnos ...syscall.Errno) bool {
	isNamed := func(errno syscall.Errno) bool { return strings.Contains(r.Reason, errno.Error()) }
	return r.Outcome == volleyv1.Outcome_OUTCOME_NOT_STARTED && slices.ContainsFunc(errnos, isNamed)
}
