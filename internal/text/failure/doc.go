// SPDX-License-Identifier: Apache-2.0

// Package failure groups failed tasks by their reason and the last line of their output. It does no I/O.
package failure
