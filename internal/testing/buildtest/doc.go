// SPDX-License-Identifier: Apache-2.0

// Package buildtest builds programs of this module for tests that start them.
//
// `go test` repeats the answer of an earlier run when the test has not changed and
// the files that it has read neither. The program is built by another process, so
// its sources are not among them: a mistake in the worker would pass all tests that
// start a real one, until somebody changes such a test. Build therefore opens them,
// and a TestMain that builds calls Run in place of m.Run.
package buildtest
