// SPDX-License-Identifier: Apache-2.0

// Package objstoretest has the conformance suite for objstore.Store, and a store that injects faults.
//
// [Run] executes one subtest per promise, each on a store that has nothing in it, with as
// many goroutines at once as the promise is about. It waits for answers only, never for a
// time, so a slow machine makes it slow and nothing else.
//
// [Faulty] is for the tests of what uses a store: it does to its caller whatever a store
// is allowed to do.
package objstoretest
