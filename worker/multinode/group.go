// SPDX-License-Identifier: Apache-2.0

package multinode

import (
	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/script"
)

// idleScript runs on a host-only node. It keeps the rank's sandbox alive for programs that other nodes
// start there, until it is stopped. It kills the sleep itself, because one that is just starting may miss
// the signal to the process group.
const idleScript = `exec 2>/dev/null; trap 'kill -9 "$!"; exit 0' TERM INT; while :; do sleep 86400 & wait "$!"; done`

// GroupSpec returns the job's spec with the overrides of a node group applied.
func GroupSpec(spec *volleyv1.JobSpec, g *volleyv1.NodeGroup) *volleyv1.JobSpec {
	s := proto.CloneOf(spec)
	switch {
	case g.GetHostOnly():
		// A command, not a `run` text: the shell must not expand what the job's variables hold.
		s.Command, s.Run = []string{script.Shell, "-c", idleScript}, ""
	case len(g.GetCommand()) > 0 || g.GetRun() != "":
		s.Command, s.Run = g.GetCommand(), g.GetRun()
	}
	s.Env = append(s.GetEnv(), g.GetEnv()...)
	if g.GetResources() != nil {
		s.Resources = g.GetResources()
	}
	return s
}
