// SPDX-License-Identifier: Apache-2.0

// Package checkpoint keeps a directory of a task in an object store, so that the next
// attempt goes on where this one was, on whatever machine.
//
//	repo := checkpoint.NewRepo(store)
//	history, err := repo.Open(ctx, "CLUSTER/17/3", checkpoint.Attempt{Lease: 42, Node: "gpu-1"})
//	at, err := history.Restore(ctx, dir)    // before the task starts
//	at, err = history.Commit(ctx, dir, nil) // while it runs, and at its end
//
// # What is in the store
//
//	blocks/ab/ab12…    up to 16 MiB of files, named by their SHA-256
//	lines/NAME/42-…    a manifest, written under lease 42
//	lines/NAME/42.7.1  what rank 1 has saved for step 7, until all ranks have
//	lines/NAME/head    which checkpoints there are, and who may add to them
//	condemned          names of blocks that are about to be deleted
//
// Files are cut at multiples of 16 MiB, not where their content says (as restic does): a
// file of tensors changes in place, and a fixed cut costs no second pass. Files below 1 MiB
// lie together in blocks, so that a hundred thousand of them are few objects. Equal blocks
// are stored once, whatever task they are of: a sweep from one base model stores that once.
//
// # Whole or not at all
//
// Blocks are written first, then the manifest, and then the head is moved by
// compare-and-set. Whoever dies in between leaves things that nothing names. A head names
// the lease that may move it, and a new attempt begins by writing its own there: one that
// is still running somewhere, and does not know that it was given up, gets ErrFenced.
//
// A task may begin with the checkpoint of another one. Its history copies the manifest then:
// to continue the other history instead would fence off that task, which may still run.
//
// # Multi-node jobs
//
// The ranks of a multi-node job share one history, which each uses through a [Rank]. Each adds
// its share of a step; the rank that finds the shares of all makes one checkpoint of them. A
// share without the others is garbage. What [Rank.Restore] brings back is of one step, for all ranks of the attempt the
// same, since its first rank has fenced off all others.
//
// # What is in a checkpoint
//
// Regular files, folders and symbolic links, with permissions and times of change. A file
// that changes while it is read is read again; one that never rests is an error
// (ErrNeverQuiet).
//
// # What is whole
//
// A program that does not ask for checkpoints saves in bursts: it changes some files, one soon after
// the other, and then leaves the directory alone. A save is over when the directory has rested for a second
// ([History.IsQuiet]): nothing in it is open for writing but files that stay open, and nothing else has
// changed. What it was then can be made a checkpoint later ([History.CommitLastQuiet]). A directory that
// never rests has a moment between two bursts ([History.CommitAtPause]). The save in which a task was
// killed counts if it looks complete, and is left out if not ([History.CommitInterrupted]): never is
// there half of a save in a checkpoint. To be sure that files belong together, the task asks for the
// checkpoint itself.
//
// # Collecting garbage
//
// A block is deleted by [Repo.Collect] in two steps, with at least DeleteDelay between them. First
// its name is condemned: from then on nobody uses it for something new, and the same bytes
// would get the name of another generation. It is deleted when still no manifest names it. So
// no clock but the store's has to be right, and a writer that had found the block before
// has a manifest by then, or has looked again. Deleting at once would take away blocks
// under a writer that has just found that it need not send them, and not every S3 server
// can delete under a condition.
//
// # On the machine
//
// A [Cache] keeps blocks that were restored, for other tasks that begin with the same files.
// They are compared with their names when they are read, there as in the store, so neither
// a crash nor a task that finds the directory can make a wrong file of them.
//
// # On other machines
//
// With [Repo.UsePeers] blocks are got from the caches of others first, which [Cache.ServeBlock]
// writes for them. Whatever these do, a restore has the right bytes, and waits for them for a
// bounded time. Machines that begin with the same files at once share the work among them:
// a hundred get 1.4 copies from the store (TestHundredBegin). There is no tracker as in
// BitTorrent, because all of them would turn to the store when it ends. A machine waits for
// another one only while that gets the block from the store, so no two wait for each other.
//
// # Blocking
//
// Everything with a context blocks on the store. A History is for one goroutine at a time.
package checkpoint
