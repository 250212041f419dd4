// SPDX-License-Identifier: Apache-2.0

// Package answers sees to it that a task does not buy an answer twice. The limit proxy passes each request to the
// [Keeper] of the task's slot.
//
// If the request's limit keeps answers, the keeper looks for one in the coordinator's [Store], and puts a new one there
// before the program sees its end. Otherwise the keeper remembers the answers of a map in memory until their task ends,
// for the halves and the new processes with which the worker looks for a bad record. Package handout says which request
// repeats which. The halves of a batch of embeddings get their share of its answer. Where nothing can be replayed,
// [Keeper.SpareRepeat] may end that search, and the bill counts the calls that it repeats.
//
// A server bills a request whether or not its client waits. So a request that is under way outlives its client and its
// process, and a task that is stopped first gets its answers, see [Keeper.Hold].
//
// # Sealing
//
// A stored answer is compressed, and encrypted with a key that is derived from its request. Servers repeat credentials
// in their answers, as in the link to the next page, and the key for a GET depends on its credential. The encryption
// also reveals damage: such an answer is bought again.
package answers
