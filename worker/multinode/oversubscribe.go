// SPDX-License-Identifier: Apache-2.0

package multinode

import (
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

var (
	mpirunRE = lazyregexp.New(`\b(mpirun|mpiexec)\b`)
	// placementRE finds the options by which mpirun is told where to put its processes.
	placementRE = lazyregexp.New(`-((map|rank)-?by|by(core|socket))\b`)
)

// allowOversubscription adds the variables with which mpirun on a node starts more processes than there
// are slots: a node has as many as the job has CPUs there, but the user may want more. The env of the job
// or the node's group replaces them.
func allowOversubscription(spec *volleyv1.JobSpec, node uint32, add func(name, value string)) {
	group := sharding.GroupOf(spec.GetMultiNode(), node)
	addDefault := func(name, value string) {
		if !setsVariable(spec, node, name) {
			add(name, value)
		}
	}
	addDefault("OMPI_MCA_rmaps_base_oversubscribe", "1") // Open MPI 4

	// Open MPI 5 has only a qualifier of its default mapping, which --map-by inherits. With it, mapping by
	// core (the default), package or the like ignores slots and puts all processes on the first node, also
	// where they would fit (seen with 5.0.11; PRRTE 3.0, prte_rmaps_rr_byobj). So the mapping is by slot, and
	// only for a call that is visible here and has no mapping of its own. Any other call fails with Open
	// MPI's own advice if it has too few slots.
	command := group.GetRun() + strings.Join(group.GetCommand(), " ")
	if command == "" {
		command = spec.GetRun() + strings.Join(spec.GetCommand(), " ")
	}
	if mpirunRE.MatchString(command) && !placementRE.MatchString(command) {
		addDefault("PRTE_MCA_rmaps_default_mapping_policy", "slot:oversubscribe")
	}
}
