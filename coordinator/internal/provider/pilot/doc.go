// SPDX-License-Identifier: Apache-2.0

// Package pilot is the provider that submits workers as jobs of Slurm or PBS.
//
// A job's name has the marks of cluster, pool and launch. The user's options are passed on; what they leave
// open of size and time is added. The token is in the job's script, which only its owner and the site's
// administrators can read. The log of a job is in the user's cache directory until End, where a new leader
// finds it too.
package pilot
