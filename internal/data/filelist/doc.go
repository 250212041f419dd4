// SPDX-License-Identifier: Apache-2.0

// Package filelist puts the list of a result's outputs before its JSON object, so that the list is reported, stored
// and reused with the result of a task or the row of a record.
//
// A list is the byte 0x1e, a line for each file, and an empty line. A line has the SHA-256 in hexadecimal, the size,
// the mode in octal and the name as a quoted Go string, with spaces between them. What a task reports begins with
// a brace, so only a worker can make a list.
package filelist
