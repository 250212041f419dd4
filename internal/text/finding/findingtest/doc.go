// SPDX-License-Identifier: Apache-2.0

// Package findingtest checks the warnings that a test has provoked.
package findingtest
