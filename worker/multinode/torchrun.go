// SPDX-License-Identifier: Apache-2.0

package multinode

import (
	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/job/launcher"
)

// TorchrunDefaults returns the variables with which a plain torchrun spans the job's nodes, unless they would disturb the
// launchers of a rank that starts in dir. PET_X is the default of --x, also for the torchrun inside `accelerate launch`.
func TorchrunDefaults(r *Rank, dir string) map[string]string {
	hasLauncherForEachNode := r.Nodes > 1 && r.RanksPerNode == 1
	if !hasLauncherForEachNode || awsid.RunsAsOnAws(r.Spec) || !launcher.Review(r.Spec, dir).TakesDefaults {
		return nil
	}
	return map[string]string{
		"PET_NNODES":      number(r.Nodes),
		"PET_NODE_RANK":   number((r.NodeOf(r.Index) + r.Nodes - r.MainNode) % r.Nodes), // torchrun listens on its node 0
		"PET_MASTER_ADDR": r.Start.GetMasterAddr(),
		"PET_MASTER_PORT": number(r.Start.GetMasterPort()),
	}
}
