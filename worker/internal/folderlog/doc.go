// SPDX-License-Identifier: Apache-2.0

// Package folderlog works out where the files of several nodes would be if the nodes shared one folder.
//
// Programs leave it to one rank to clear, rename and prune the folders of their saves. On a disk of its own that rank
// misses the files of the other nodes. So each node has a [Recorder], which logs the versions of its files and the folders
// that its ranks remove or rename. A [Replay] of all logs then takes each version through the changes that other nodes
// made after it was written. No name of a folder has a meaning here.
//
// # What a node sees
//
// Versions come from the listings that the caller makes. Changes of folders come from inotify, since a folder may be
// made, filled and renamed between two listings. What inotify has not reported (there is none, its queue has overflowed,
// the worker was restarted) is found by comparing the inodes of two listings. Only inotify tells a second cp -p of the same
// file, which keeps its size and modification time, from a chmod.
//
// A rank can only tidy what its node has. If it removes single files, as with rm latest/*, nothing shows whether it meant
// those of other nodes too, and they stay.
//
// # What came first
//
// A barrier between a write on one node and a change on another takes less time than their clocks differ. So clocks decide
// only what is far apart, and other evidence the rest (decideOrder in order.go). Where nothing decides, no file is
// removed, and both places of a renamed one are marked as doubtful.
//
// Nothing here is safe for concurrent use, except [Recorder.AwaitEvent].
package folderlog
