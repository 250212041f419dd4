// SPDX-License-Identifier: Apache-2.0

// Package tasksample measures what running tasks use, for `volley top`: CPU and memory of their
// processes, their part of a shared GPU, and how far their checkpoints are saved.
//
// A [Sampler] measures once a second, or less often where that would cost more than a quarter of a
// percent of a core. A task is first reported when it was seen twice, so short tasks cost no messages. A
// [Diff] belongs to one session with the coordinator and sends only the tasks whose figures have visibly
// changed, at most 40 in a message and all in turn.
//
// A Sampler is safe for concurrent use; a Diff is not.
package tasksample
