// SPDX-License-Identifier: Apache-2.0

// Package lazyregexp compiles a regular expression when it is first used.
//
// Use it for package-level variables. With regexp.MustCompile, every start of the program would
// compile more than a hundred patterns, which was a fifth of the time of a short command. A test in
// test/treetest compiles all patterns, so that a malformed one is found before a user meets it.
package lazyregexp
