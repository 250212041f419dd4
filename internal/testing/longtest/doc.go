// SPDX-License-Identifier: Apache-2.0

// Package longtest gives a test two sizes: a small one for its tier, and the full one for
// `make test-long`. Both must pass through the same code and make the same checks.
//
// The switch is the variable VOLLEY_TEST_LONG=1 and not a flag, since the tests of a package
// refuse a flag that they do not define.
package longtest
