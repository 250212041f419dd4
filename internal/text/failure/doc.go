// SPDX-License-Identifier: Apache-2.0

// Package failure groups failed tasks by their reason and the last line of their output. It does no I/O.
// The commands and the console both use it, so that they show the same groups.
package failure
