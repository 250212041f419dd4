// SPDX-License-Identifier: Apache-2.0

// Package shorthelp writes what -h prints: one screen with examples, the main commands and flags, and a pointer to --help.
//
// A small command needs nothing here: it gets its own examples, and the first clause of each flag's text. A command
// that would not fit has an entry in a table (listPages in pages.go), which chooses its flags, groups them and words them briefly.
package shorthelp
