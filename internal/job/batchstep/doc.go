// SPDX-License-Identifier: Apache-2.0

// Package batchstep runs a batch script in a task, as Slurm's slurmstepd does, and is the `srun` of that script.
//
// For a job with JobSpec.batch_script the worker starts `volley batch-step`, called the step, in place of the command.
// It hands over a [Job] and a [Task] in variables. The step chooses the folder, makes a TMPDIR, sets the variables of
// sbatch, copies the script's output to the log files, and ends as the script has ended. It shares its process group with
// the script, so both get the worker's signals.
//
// The step listens on a socket in its private folder, for signals, a requeue and srun (controlRequest in control.go).
//
// # srun
//
//	script ── srun ─┬─ volley batch-step ranks ── ranks of this node
//	           │    └─ volley rsh … volley batch-step ranks ── ranks of another node
//	          step
//
// srun waits until the step has granted it CPUs and GPUs (tryToGrant in ledger.go). For each node it then starts a
// program that runs the ranks there, and kills them when its input ends. So no rank outlives srun, however that dies.
// All input and output of ranks passes through srun, whose node also has their files. Ranks that share an input get it
// at the pace of the slowest. Signals never wait behind it. On one machine, the only rank of an MPI program is mpirun,
// which starts the real ones (leaveRanksToMPIRun in mpi.go).
//
// When a worker stops a task, ranks on other nodes and those of an srun from outside have two seconds instead of the
// job's grace, as all programs beside a task have.
//
// [Main] and [RunSrun] are whole programs: they change the process's signal handlers, and Main its folder and umask. The
// functions for the worker are safe for concurrent use. Of these, [ResolveOwnHost] may wait for a name server.
package batchstep
