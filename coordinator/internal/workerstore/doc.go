// SPDX-License-Identifier: Apache-2.0

// Package workerstore keeps the logs and checkpoints of workers that have no store of their own, and removes them
// when their jobs are forgotten. They lie as if the workers had written them directly.
//
// A coordinator that no such worker has used removes only what belongs to jobs that a user has
// deleted: see [JobFiles]. Nothing is replicated.
package workerstore
