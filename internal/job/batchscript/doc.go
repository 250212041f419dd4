// SPDX-License-Identifier: Apache-2.0

// Package batchscript reads what a script for Slurm, PBS, Grid Engine or LSF asks for. All of it becomes options of
// sbatch, so that the loader, the tasks and Slurm's commands know only those.
//
// Everything here is pure.
package batchscript
