// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"strings"

	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// fieldPath matches the field at the start of a coordinator's message:
// `dependsOn[0]: …`, `resources.cpu_milli -5 must …`.
var fieldPath = lazyregexp.New(`^[A-Za-z_][A-Za-z0-9_]*(?:\[[0-9]+\]|\.[\pL_][` + text.NameLetters + `_-]*)*`)

// protoToKey translates field names of the proto to keys of the job file.
var protoToKey = strings.NewReplacer(
	"cpu_milli", "cpu", "memory_bytes", "memory", "target_ms", "target", "silence_timeout_ms", "silenceTimeout", "timeout_ms", "timeout", "grace_ms", "grace", "max_output_bytes", "maxOutput",
	"container", "image", "shared_memory_bytes", "sharedMemory",
	"depends_on", "dependsOn", "submit_dir", "submitDir", "start_rate", "rate",
	"deadline.after_ms", "deadline", "estimate_ms", "estimate", "hold_ms", "hold", "gpu_request", "gpu", "share_milli", "share", "mig_profile", "mig",
	"multi_node", "multiNode", "min_nodes", "nodes.min", "ranks_per_node", "ranksPerNode", "main_node", "main", "host_only", "hostOnly",
	"on_exit_code", "onExitCode", "on_status_reason", "onStatusReason", "on_reason", "onReason",
)
