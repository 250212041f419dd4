// SPDX-License-Identifier: Apache-2.0

// Package findingtest checks the warnings that a test has provoked. It keeps no state, and its checks may end
// the test, so call them on the goroutine of that test.
package findingtest
