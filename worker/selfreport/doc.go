// SPDX-License-Identifier: Apache-2.0

// Package selfreport collects what a task reports about itself: the lines that it writes to
// VOLLEY_SOCKET, and results.json in its working directory. They are merged into one JSON object.
// Package internal/data/results has the syntax.
//
// What is invalid or too large is left out, and NaN becomes null. Many programs write a results.json
// for themselves, so a loss fails the task only if the job's result depends on it (findDeciding in
// losses.go). A file that was not read whole is not removed.
//
// A [Report] is not safe for concurrent use. [Report.MergeFile] may block for a second while
// another process writes the file, and while two other large files are being read.
package selfreport
