// SPDX-License-Identifier: Apache-2.0

// Package shellenv carries the variables of the submitter's shell to her tasks: the key `shellEnv`.
//
// They travel as one secret of the job, packed as for an sbatch script. A coordinator gives secrets to all its workers,
// and takes its key along when it moves to a host. So [Seal] first encrypts the variables with a key that never leaves
// the .volley, and only the worker of that folder can [Open] them.
//
// Other machines get only the settings that the job's code reads. [AddSettings] puts them into the same secret, outside
// that encryption, so that the coordinator stores them sealed and shows them to nobody.
//
// Secrets do not count for reuse. Each variable that should has a digest among the job's `env`, which tasks do not get.
//
// Seal and Open block on the disk, and several processes may call them at once. The rest is pure.
package shellenv
