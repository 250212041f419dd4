// SPDX-License-Identifier: Apache-2.0

// Package dirlock gives a directory to one process at a time, also on a shared file system whose locks hold
// only within one machine (NFS with nolock, Lustre with localflock).
//
// A lock has two parts:
//
//	PATH         a file locked with flock, which the kernel releases whatever ends the process
//	PATH.owner/  one empty file, the token, whose name says who has the lock
//
// The token changes hands by rename. That is a compare-and-swap which the file server decides, whatever a
// client has cached, and it needs no disk space. The holder renames the token every second, as a heartbeat.
//
// A token from this boot of this machine, on the same mount, is free as soon as flock succeeds. Any other is
// watched: it is in use if its name changes, and abandoned after ten seconds without a change. So the
// directory of a dead machine, and a copy of a live one, open by themselves. No clocks are compared.
//
// A holder that was only suspended, or cut off from the server, loses the lock in the same way. It must call
// [Lock.Check] around its writes, and stop at [Lock.Lost]. A write that was already under way may still
// arrive; [Lock.WasAbandoned] tells the next holder to guard against it with [DetachFiles].
//
// [Acquire] and [FindHolder] block only to watch a token. A Lock is safe for concurrent use.
package dirlock
