// SPDX-License-Identifier: Apache-2.0

// Package slurmface is Slurm's commands on top of Volley: sbatch, srun, squeue, sacct, scancel, sinfo and scontrol. They are
// the program volley under these names, and do all their work through the client and package launch.
//
// Scripts and libraries parse what these commands print, so it is what Slurm prints, byte for byte. An option or a field
// that is not built is refused by name.
//
// A job of Slurm is a job of Volley that has one task, or one task of an array. The commands that list jobs read them as
// [record] values, and each has a table of the fields that it can print of one.
package slurmface
