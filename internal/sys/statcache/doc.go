// SPDX-License-Identifier: Apache-2.0

// Package statcache remembers what was learned by reading a file, for as long as stat shows that the file is unchanged. It
// does for a project what git's index does.
//
// A file counts as unchanged if its size, inode, modification time and change time are the same. No program can set the
// change time, so an edit that restores the modification time is seen too.
//
// A file system's clock moves in ticks. A file that is read in the tick of its last change can change again without a new
// time. So a file is only remembered if it was older than a tick when it was read: 50 ms, or 2 s if its time has no
// fraction of a second. A younger one is read again by the next command.
//
// A write through a memory map need not change any time. So callers put no file that has a writer (package filewriters).
//
// The cache is one file for each project. It is not synced: a damaged or missing one only costs the reading. Of two
// commands that save at once, the last wins. An entry or cache that was not used for 30 days is dropped.
//
// A Cache is not safe for concurrent use.
package statcache
