// SPDX-License-Identifier: Apache-2.0

// Package dirsize measures the space that a directory takes on its disk. It blocks on the disk.
// It takes no snapshot: a file that changes meanwhile may or may not count.
package dirsize
