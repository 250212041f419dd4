// SPDX-License-Identifier: Apache-2.0

// Package journaltest has a conformance suite for journals and a journal in
// memory.
//
// Run checks an implementation of journal.Journal against its contract. It runs
// one subtest per promise in the package comment of journal, each on its own
// storage. The suite waits only for events, at most a minute for each, and
// starts no goroutine that outlives a subtest.
//
// Memory is a journal for tests of its callers. It writes to a Disk in memory
// and injects faults on request.
package journaltest
