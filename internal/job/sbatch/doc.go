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
//
// Such a job of Slurm asks for a minute more than --time, in which its worker starts. It asks for exactly --time if that is
// the partition's limit, or if the site has accounting limits or a submit plugin, which may treat a longer job worse. It
// keeps the time that it was submitted with. A named pool that has a budget, or whose coordinator is elsewhere, is not
// copied for a script: an index then starts in an allocation that has its --time left.
//
// Under [NewPlan], a script that reads SLURM_JOB_ID shares an allocation only in a map, or if the pool has room for
// several tasks. Each task then gets a made-up id. One that calls srun needs the real id, and so shares only the
// allocations of a pool that is not its own, where srun sees all GPUs. A task starts in the submitter's folder, unless
// its job has inputs, outputs, a checkpoint, a metric or a map, or writes results.json. Jobs with an image or several
// nodes get none of this.
package sbatch
