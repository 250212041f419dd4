// SPDX-License-Identifier: Apache-2.0

// Package outfile writes to a path that a user has named for output: a regular file, which is
// replaced only when it is complete, a link, a FIFO, a device, or a descriptor such as /dev/stdout.
//
// Nothing is synced to disk. Errors name the user's path, never a temporary file.
package outfile
