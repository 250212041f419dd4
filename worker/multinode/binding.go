// SPDX-License-Identifier: Apache-2.0

package multinode

import (
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// bindingRE finds the options by which mpirun is asked to pin its processes.
var bindingRE = lazyregexp.New(`(?i)-(bind-to|cpus-per-|cpu-(set|list)|rankfile)|:pe=|pe-list=|\brankfile:|\bmpi(run|exec)\b.* -rf `)

// BindingDefaults returns, as NAME=VALUE, the variables that keep Open MPI 4 and 5 from pinning processes to
// cores, or nothing if the command asks for that. Each mpirun counts from core 0, so all tasks on a machine
// would share the first cores (mpirun(1) of Open MPI 4.1, "Quick Summary").
func BindingDefaults(spec *volleyv1.JobSpec) []string {
	namesMPI := func(text string) bool { return strings.Contains(text, "mpi") }
	if !namesMPI(spec.GetRun()) && !slices.ContainsFunc(spec.GetCommand(), namesMPI) {
		return nil // most jobs, for which a pattern costs too much
	}
	command := spec.GetRun() + strings.Join(spec.GetCommand(), " ")
	// A script may hide options that conflict with these defaults: --bind-to-core in 4.1.4, --map-by …:PE=N
	// in 5.0.11. So they are only for a call that is visible here.
	if !mpirunRE.MatchString(command) || bindingRE.MatchString(command) {
		return nil
	}
	return []string{"OMPI_MCA_hwloc_base_binding_policy=none", "PRTE_MCA_hwloc_default_binding_policy=none"}
}
