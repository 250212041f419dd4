// SPDX-License-Identifier: Apache-2.0

// Package output keeps the standard output and error of many tasks in few
// files.
//
// # Segments
//
// A [Slot] runs one attempt at a time and owns one segment: two append-only files, NNN.out and NNN.err,
// which it holds open. The attempt's process writes to pipes, and package runner copies from them to the
// files; so a task can open, truncate or keep what it writes to, without harming the output of others.
// What is between the sizes at Begin and at End is the attempt's output. A segment that has grown over
// Options.SegmentBytes is followed by a new one at the next Begin; an attempt never spans two.
//
// # Index
//
// The file "index" maps each attempt to its part of a segment. An 8-byte magic is followed by frames
//
//	length uint32 | crc32c uint32 | payload
//
// (little endian, length and checksum of the payload), each with many records
// of a kind byte and uvarints:
//
//	1 output   job index attempt segment outOff outLen errOff errLen
//	2 silent   job attempt first count      (attempts that wrote nothing)
//	3 removed  job
//
// Open reads frames up to the first that is torn or wrong and cuts the file
// there. Segments found at Open are never appended to again: a task that
// outlived its worker may still write there. Segments without a live entry
// are deleted, and an index of mostly removed records is rewritten.
//
// # Times
//
// Lines have no times of their own: that would cost every write. Instead a [Timekeeper] looks at the running
// attempts once a second, and when a reader asks. For a stream that has grown it appends the file's size and
// the time of its last write to NNN.out.times or NNN.err.times. What an attempt writes after its last note has
// no time, so short tasks leave none. Notes are not synced and not archived.
//
// # Archive
//
// The output of ended attempts can be uploaded to an object store, where other workers read it after this
// one is gone. A [Sender] puts the output of many attempts into one object, a pack, named
//
//	output/CLUSTER/NODE/EPOCH.SEQ.FIRST-LAST
//
// (FIRST and LAST are its smallest and largest job). A pack is an 8-byte magic, the length of its index,
// the index in frames as above, and the output. Packs are written atomically and never changed: small
// ones are merged into a larger one and then deleted. So a crash leaves duplicates at worst, and an
// [Archive] may read either copy. The file "sent" records how far each segment is uploaded; without it,
// everything is uploaded again. Long-running attempts share one pack with the tail of their output, until
// they end.
//
// # Durability
//
// End buffers its record until Flush, or until 32 KiB are buffered. Flush writes the records with one
// system call: they then survive a crash of the process, but not of the machine. Sync makes index and
// output survive that too. A worker flushes before it reports results and starts. Flush also lists the
// running attempts in the file "unfinished", so that Open finds their output if they are killed with the
// worker.
//
// # Memory
//
// An attempt with output costs 32 bytes, in one sorted list per job.
// Attempts without output are kept as runs
// of successive indexes: 16 bytes a run, whatever its length.
//
// # Concurrency and blocking
//
// A Slot's Begin and End belong to one goroutine; everything else may be
// called by any. Readers read the files without a lock while slots write.
// Follow blocks until the attempt has ended or its context is done; nothing
// else blocks on a task. Sender and Archive block for the object store, without a
// lock.
package output
