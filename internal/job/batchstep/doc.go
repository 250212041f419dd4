// SPDX-License-Identifier: Apache-2.0

// Package batchstep runs a batch script in a task, as Slurm's slurmstepd does, and is the `srun` of that script.
//
// For a job with JobSpec.batch_script the worker starts `volley batch-step`, called the step, in place of the command.
// It hands over a [Job] and a [Task] in variables. The step chooses the folder, sets the variables of sbatch, copies the
// script's output to the log files, and ends as the script has ended. It shares its process group with the script, so
// both get the worker's signals.
//
// [Main] is a whole program: it changes the process's folder, umask and signal handlers. The functions for the worker
// are safe for concurrent use, and only [ResolveOwnHost] blocks.
package batchstep
