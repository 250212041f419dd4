// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"github.com/volley-batch/volley/internal/text/shellscript"
	"github.com/volley-batch/volley/sharding"
)

func wantsErrexit(root *node) bool { return root.get("errexit") != nil && root.get("errexit").b }

// applyErrexit carries out the key `errexit`. It comes last, so that diagnostics are about the script as it is written.
func applyErrexit(spec jobSpec, root *node) {
	if spec == nil || !wantsErrexit(root) {
		return
	}
	spec.Run = withErrexit(spec.GetRun())
	for _, group := range spec.GetMultiNode().GetGroups() {
		group.Run = withErrexit(group.GetRun())
	}
}

// withErrexit leaves the script of another program than a shell as it is.
func withErrexit(run string) string {
	if kind, err := sharding.ScriptOf(run); err != nil || !kind.Shell {
		return run
	}
	return shellscript.WithErrexit(run)
}
