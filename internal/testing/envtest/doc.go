// SPDX-License-Identifier: Apache-2.0

// Package envtest keeps tests from depending on the shell and the folders around them. Every package
// with tests imports it in its setup_test.go, and pytest gets the same environment through test/tiers.
//
// The import is enough. Before any code of the tests runs, a program that `go test` has started gets
// the variables of [Isolated], an empty home, the umask 022, and signals that its children do not
// ignore. The home is removed when the program ends, also after a panic or a kill.
//
// A test program that a test starts again, as a task or a helper, keeps the environment that it is given.
package envtest
