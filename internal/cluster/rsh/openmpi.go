// SPDX-License-Identifier: Apache-2.0

package rsh

import (
	"path/filepath"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// MPIAgentName is the name under which ranks find MPIAgent in their PATH.
const MPIAgentName = "volley-mpi-agent"

// MPIAgent is the script through which Open MPI's daemon starts each process (orte_fork_agent in Open MPI
// 4.1, odls_base_exec_agent in 5.0). It restores the HOME that PrepareMPIDaemon has replaced. It also gives
// the process its own place in the variables of torchrun and Slurm, which Accelerate, DeepSpeed and Lightning
// read: inherited, they describe the first rank of the node. Other values than these are the user's, and stay.
const MPIAgent = `#!/bin/sh
if [ -n "$VOLLEY_MPI_DIR" ] && [ "$HOME" = "$VOLLEY_MPI_DIR" ]; then HOME=$VOLLEY_MPI_HOME; fi
unset VOLLEY_MPI_DIR VOLLEY_MPI_HOME
replace() { # old value, new value, names
	volley_old=$1 volley_new=$2
	shift 2
	[ -n "$volley_old" ] && [ -n "$volley_new" ] || return
	for volley_name; do eval "[ \"\$$volley_name\" != \"\$volley_old\" ] || $volley_name=\$volley_new"; done
}
replace "$VOLLEY_RANK" "$OMPI_COMM_WORLD_RANK" RANK ROLE_RANK SLURM_PROCID
replace "$VOLLEY_SIZE" "$OMPI_COMM_WORLD_SIZE" WORLD_SIZE ROLE_WORLD_SIZE SLURM_NTASKS SLURM_NPROCS SLURM_STEP_NUM_TASKS
replace "$VOLLEY_LOCAL_RANK" "$OMPI_COMM_WORLD_LOCAL_RANK" LOCAL_RANK SLURM_LOCALID
replace "$VOLLEY_RANKS_PER_NODE" "$OMPI_COMM_WORLD_LOCAL_SIZE" LOCAL_WORLD_SIZE SLURM_NTASKS_PER_NODE
exec "$@"
`

// daemonPreamble runs in the rank's working directory before Open MPI's daemon. $1 is mpirun's directory,
// $2 its counterpart on this node.
//
// A daemon that cannot enter mpirun's directory starts its processes in $HOME, and looks there for a
// relative program before any agent runs (mpirun(1) of Open MPI 4.1 and 5.0, "Current Working Directory").
// So HOME is replaced for the daemon, unless it has settings to read there. Older workers have no agent.
const daemonPreamble = `if command -v ` + MPIAgentName + ` >/dev/null; then
export OMPI_MCA_orte_fork_agent=` + MPIAgentName + ` PRTE_MCA_odls_base_exec_agent=` + MPIAgentName + `
if ! (cd "$1") 2>/dev/null; then
mkdir -p "$2" && cd "$2" || exit
if [ -e "$HOME/.openmpi/mca-params.conf" ] || [ -e "$HOME/.prte/mca-params.conf" ] || [ -e "$HOME/.pmix/mca-params.conf" ]; then
echo "volley rsh: processes on $VOLLEY_NODE start in $HOME, which has an mca-params.conf; for the node's working directory use mpirun --wdir /proc/self/cwd" >&2
else
export VOLLEY_MPI_HOME="$HOME" VOLLEY_MPI_DIR="$PWD" HOME="$PWD"
fi
fi
fi
`

// sessionPreamble gives the daemon a session directory of its own if nodes share a machine, which the
// worker says in VOLLEY_MPI_SHARED_HOST. Open MPI expects one daemon per host: each removes the job's empty
// directories when it starts, and another that is making them fails with "File exists" (seen with 4.1.4,
// orte/util/session_dir.c; github.com/open-mpi/ompi/issues/8510). The daemon makes and removes the directory.
const sessionPreamble = `[ -z "$VOLLEY_MPI_SHARED_HOST" ] || export OMPI_MCA_orte_top_session_dir="${TMPDIR:-/tmp}/ompi.volley.$VOLLEY_JOB_ID.$VOLLEY_RANK.$$"
`

var (
	// daemonRE finds the start of the daemon of Open MPI 4 or 5 by an argument that only it has.
	daemonRE = lazyregexp.New(`-(prte)?mca ess_base_vpid `)
	// ownAgentRE finds the user's agent, which would take the place of MPIAgent.
	ownAgentRE = lazyregexp.New(`mca (orte_fork_agent|odls_base_exec_agent) `)
	// forwardedAgentRE finds MPIAgent where a daemon passes it on to others, whose worker may not have it.
	forwardedAgentRE = lazyregexp.New(`--?(prte)?mca (orte_fork_agent|odls_base_exec_agent) "?` + MPIAgentName + `"?`)
	// ownSessionRE finds the user's place for session directories.
	ownSessionRE = lazyregexp.New(`mca orte_(\w*tmpdir_base|\w+_session_dir) `)
	// forwardedSessionRE finds the directory of sessionPreamble where a daemon passes it on to others.
	forwardedSessionRE = lazyregexp.New(`--?mca orte_top_session_dir "[^"]*/ompi\.volley\.[^"]*"`)
)

// PrepareMPIDaemon returns line so that, if it starts Open MPI's daemon, the daemon's processes run through
// MPIAgent, and in their node's working directory where mpirun's is out of reach. dir is the caller's
// current directory and workdir that of its task, both without links. Other lines are unchanged.
func PrepareMPIDaemon(line, dir, workdir string) string {
	if !daemonRE.MatchString(line) {
		return line
	}
	line = forwardedAgentRE.ReplaceAllString(line, "")
	line = forwardedSessionRE.ReplaceAllString(line, "")
	if !ownSessionRE.MatchString(line) {
		line = sessionPreamble + line
	}
	if ownAgentRE.MatchString(line) {
		return line
	}
	below, err := filepath.Rel(workdir, dir)
	if err != nil || !filepath.IsLocal(below) {
		below = "."
	}
	return "set -- " + quote(dir) + " " + quote("./"+below) + "\n" + daemonPreamble + line
}

// quote returns s as one word for /bin/sh.
func quote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
