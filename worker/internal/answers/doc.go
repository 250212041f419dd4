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
// process, and a task that is stopped first gets its answers, see [Keeper.Hold]. That holds if its answer can be replayed,
// or if a bill needs its usage, see [Call.Meter].
//
// # Answers that a program cannot use
//
// When a record fails by itself, the last answer of its last try is blamed: an answer that was followed by another call
// has been of use. None is if the last request got an error or no answer, or if the process was killed. The failure names
// the answer, and the coordinator learns of it before the task's result, see package answerstore.
//
// A program may parse its answers only after the last. So if a record fails on a renewed answer, all its answers are
// blamed. A last answer counts as renewed if it was bought and all before it were replayed, which also holds after an edit
// of the last prompt.
//
// A request does not say for which of the held records it is. It is taken for that of the record whose values it quotes
// (request_text.go), unless more requests quote them than a record makes. Where this leaves doubt, all answers that
// came while the record was held are blamed, and none is named. That costs little, since only the failed record asks
// again: it buys all its answers anew. If it fails once more it is mostly alone, and then the blame is exact.
//
// # Pages
//
// The answer to a GET is a page. The rules for using a kept one are in page_rules.go. A write expires the pages of its
// URL before it is sent, and again before its program sees the answer.
//
// A page that states no lifetime is not used by a run of a schedule, a step with retry.every, a job with "reuse: false", or
// the jobs that their tasks submit, since these look for changes. Their model calls still get kept answers.
//
// Equal GETs of one try that get different answers are a sequence, as of a scroll cursor. No part of it is replayed, and
// neither are the GETs that may have opened it (listWithOpeners in get_history.go): their kept pages name a cursor that
// is used up. All are marked before the first repeat is sent, so a kill leaves no half. If the repeat brings the same
// page, the marks are taken back. A GET that no try has repeated yet cannot be told from any other.
//
// # Sealing
//
// A stored answer is compressed, and encrypted with a key that is derived from its request. Servers repeat credentials
// in their answers, as in the link to the next page, and the key for a GET depends on its credential. The encryption
// also reveals damage: such an answer is bought again.
//
// # Calls that cannot be replayed
//
// These are POSTs to unknown paths, prompts that have the whole batch, and calls under the program's own permit. If a
// parser's error follows one, no new process tries the record. In a job with `proxy` the batch then fails whole, and so
// does a shard that has begun no file of rows. That a prompt has the whole batch shows only when the first batch of a
// process is halved, so that batch is paid for twice.
//
// A stopped task waits for its answers, and a second to record them, for at most the job's grace, or half of it with a checkpoint.
package answers
