// SPDX-License-Identifier: Apache-2.0

// Package taskreads records what the tasks of a job use, without tracing system calls. It has two sources.
//
// inotify tells which files and folders of the working directory any program has opened. It sees neither a test for a
// file nor an open that fails, and in a shared directory it cannot tell a task from an editor.
//
// Python processes load sitecustomize.py, which appends to a log what they open, list, import and look for in vain,
// wherever that is. It does not see what compiled libraries open.
//
// Whatever keeps a source from seeing all becomes a gap in the record, and never fails a task.
//
// A worker has one [Monitor], each job a [Recorder], and each slot an [Observer] for its present job. All are safe for
// concurrent use.
package taskreads
