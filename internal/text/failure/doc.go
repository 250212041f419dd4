// SPDX-License-Identifier: Apache-2.0

// Package failure groups failed tasks by their reason and the last line of their output. It does no I/O, so that
// the commands and the console show the same groups.
package failure
