// SPDX-License-Identifier: Apache-2.0

// Package sbatch reads the options of sbatch, and gives a script in a pool of Slurm what sbatch would give it.
//
// The client calls [ParseDirectives] and [NewPlan], which divide a script's options between job and pool, and
// [PackSubmitterEnv]. The variables travel with the job, because the coordinator that submits the workers may
// belong to another shell. The worker calls [TaskEnv].
//
// A job with JobSpec.batch_script has [NewScriptPlan] instead, which gives each task a job of Slurm to itself.
//
// syntax.go also serves qsub, which writes options, sizes and times alike.
package sbatch
