// SPDX-License-Identifier: Apache-2.0

// Package audit records who did what, in an append-only log of JSON lines. Each line carries the
// SHA-256 of the previous one, so changed, removed or inserted lines are detected.
//
// # What the chain proves
//
// Verify reports the first line that breaks the chain. Someone with write access can still rewrite the
// chain from any line on, or truncate it. To detect that, keep the head that Verify prints (a number
// and a hash) elsewhere, and pass it to a later Verify as an Anchor, which must still be in the chain.
//
// # Files
//
// A directory of files audit-<number of the first line>.jsonl, mode 0600. A file that has grown beyond
// Options.MaxBytes is followed by another, whose first line has the hash of the last one before. Verify
// accepts a chain whose oldest files are gone, and reports its first line.
//
// Files are deleted only with Options.KeepBytes: the oldest, when all together exceed it and newer lines
// fill three quarters of it, after a line "audit.trim" is on the disk. So the bound may be exceeded by a
// few lines, and for a while by a large file from before the bound. Only a
// regular file counts that has the exact name and begins with the line of that number. An anchor among
// the deleted lines proves nothing any more, so Verify still fails, with ErrAnchorTrimmed.
//
// # Durability
//
// Append has written the line when it returns, so it outlives the process; the disk is synced in the
// background within Options.SyncEvery, and by Close. A power cut may cost the lines of that time.
// Entries with Sync are on the disk when Append returns: those that change permissions.
//
// A line that was cut off by a crash is removed when the log is opened, and the next line, whose method
// is "audit.repair", says how long it was and what its hash was. A complete but invalid line is left
// for Verify to find, and the log continues after it.
//
// # Write failures
//
// Up to 4096 entries of successful calls wait in memory, and are written in order once the disk
// recovers; refusals are only counted. Ready fails while any are waiting. A caller that checks it
// before every change therefore queues only the calls that were in flight when the disk failed, and
// loses those if the process ends meanwhile. Entries beyond 4096 are counted in an "audit.gap" line.
//
// One process at a time: the directory is locked. A Log is safe for concurrent
// use, and Append blocks for the write alone.
package audit
