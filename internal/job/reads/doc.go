// SPDX-License-Identifier: Apache-2.0

// Package reads has the terms in which worker, coordinator and client speak of what the tasks of a job have used:
// the flags of volleyv1.Reads, and how two records are merged. Only [ListSiblings] and [EntryStamper] read the disk.
//
// A job has one record for all its tasks, because a later task may use what an earlier one has compiled or imported.
// A record only grows, and is never changed in place.
//
// worker/internal/taskreads makes the records, and coordinator/internal/reuse judges by them.
package reads
