// SPDX-License-Identifier: Apache-2.0

// Package dirsize measures the space that a directory takes on its disk. It blocks on the disk.
package dirsize
