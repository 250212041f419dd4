// SPDX-License-Identifier: Apache-2.0

// Package logs gets the output of tasks off a worker: to the coordinator when a user asks for it, and
// into the object store, where it outlives the machine. Package output keeps it on the disk.
//
// # Serving
//
// A LogRequest gets only as many bytes as it has credit for, so that a slow reader cannot fill the
// stream on which reports travel. With LogRequest.node_id it reads what another worker has left in
// the store. A [StoreReader] answers such requests in a coordinator, for when no worker is left.
//
// # Archiving
//
// An [Archiver] uploads the output of ended tasks, and the tail of long-running ones, every 15 seconds;
// at once when a shutdown of the machine is announced; and once more before the worker exits. If a
// machine disappears without notice, output since the last upload is lost.
//
// # Blocking
//
// [Server.Handle] and [Archiver.UploadSoon] do not block. All methods may be called by any goroutine.
package logs
