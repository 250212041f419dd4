// SPDX-License-Identifier: Apache-2.0

// Package records follows the records of one task of a map. A record is named by its offset among the
// records of its task.
//
// A [Tracker] knows which records are done, have failed or are unanswered. It reports that in batches, and
// writes it ahead to a file, which is not synced: it survives the death of the worker process, not of the machine.
package records
