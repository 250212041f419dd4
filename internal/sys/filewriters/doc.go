// SPDX-License-Identifier: Apache-2.0

// Package filewriters finds out whether any process may write to a file: it has it open for writing, or has a shared
// map of it that was made from such a descriptor.
//
// A write through a memory map need not change a file's times. So whoever remembers content by stat asks here before
// reading, and remembers nothing of a file that has a writer.
//
// The answer is false where it cannot be known: for another user's file, on a network file system, and on macOS.
package filewriters
