// SPDX-License-Identifier: Apache-2.0

// Package selfreport collects what a task reports about itself: the lines that it writes to
// VOLLEY_SOCKET, and results.json in its working directory. They are merged into one JSON object.
// Package internal/data/results has the syntax.
//
// Nothing that a task reports changes its outcome. What is invalid or too large is left out, and
// a finding, and a remark in the reason of the attempt, say so.
//
// A [Report] is not safe for concurrent use. [Report.MergeFile] may block for a second while
// another process writes the file, and while two other large files are being read.
package selfreport
