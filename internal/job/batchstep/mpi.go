// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"debug/elf"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// The ranks of an MPI program find each other through PMI, which Slurm's srun has and this one lacks. mpirun has it too.

var (
	mpiLibraryRE = lazyregexp.New(`^libmpi(ch|fort)?[._]|_mpi[._]`)
	mpiImportRE  = lazyregexp.New(`(?m)^(from|import) mpi4py\b`)
)

// rankPrelude gives a rank of mpirun the numbers that srun would, from the variables of Open MPI or MPICH.
const rankPrelude = `export SLURM_PROCID=${OMPI_COMM_WORLD_RANK:-$PMI_RANK}; export SLURM_LOCALID=$SLURM_PROCID; exec "$@"`

// locateCommand returns a command with the absolute path of its program, which may be in dir.
func locateCommand(command []string, dir, searchPath string) []string {
	program, err := findProgram(command[0], searchPath)
	if err != nil {
		program = command[0]
	}
	return slices.Concat([]string{folders{start: dir}.resolve(program)}, command[1:])
}

// usesMPI reports whether a result of locateCommand is linked with MPI, or is Python with a script that imports mpi4py.
func usesMPI(command []string, dir string) bool {
	if strings.HasPrefix(filepath.Base(command[0]), "python") || strings.HasSuffix(command[0], ".py") {
		script := slices.IndexFunc(command, func(word string) bool { return word == "mpi4py" || strings.HasSuffix(word, ".py") })
		return script >= 0 && (command[script] == "mpi4py" || importsMPI(folders{start: dir}.resolve(command[script])))
	}
	file, err := elf.Open(command[0])
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }()      // only read
	libraries, _ := file.ImportedLibraries() // none
	return slices.ContainsFunc(libraries, mpiLibraryRE.MatchString)
}

func importsMPI(script string) bool {
	text, _ := os.ReadFile(script) // Python reports the error
	return mpiImportRE.Match(text)
}

// leaveRanksToMPIRun makes the plan start one mpirun, which starts its ranks on this machine. It needs the result of
// locateCommand, since mpirun may change PATH, and sets defaults in env.
func (p *srunPlan) leaveRanksToMPIRun(command []string, env environment) {
	p.command = slices.Concat([]string{"mpirun", "-n", strconv.Itoa(p.countRanks()), "sh", "-c", rankPrelude, "sh"}, command)
	p.ranksOfNodes = []int{1}
	p.gpusPerRank = 0
	// As under srun: root may start ranks, and steps that run side by side do not share the first CPUs.
	env.setDefault("1", "OMPI_ALLOW_RUN_AS_ROOT", "OMPI_ALLOW_RUN_AS_ROOT_CONFIRM")
	env.setDefault("none", "OMPI_MCA_hwloc_base_binding_policy", "PRTE_MCA_hwloc_default_binding_policy")
}
