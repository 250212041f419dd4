// SPDX-License-Identifier: Apache-2.0

// Package taskreads records what the tasks of a job use, without tracing system calls. It has two sources.
//
// The kernel tells which files and folders of the working directory any program has opened. It sees neither a test for a
// file nor an open that fails, and in a shared directory it cannot tell a task from an editor.
//
// The worker itself looks into that directory while a task runs, for metric files, outputs and checkpoints. fanotify
// names the process of each open, so none of these counts, and a task's open at the same moment does. It needs Linux
// 5.13 or root, and a file system with file handles; Docker refuses it by default. Without it inotify takes its place,
// which names nobody. The worker's looks then count too: a task may run again without need, but no read is lost.
//
// Python processes load sitecustomize.py, which appends to a log what they open, list, import and look for in vain,
// wherever that is. It does not see what compiled libraries open.
//
// The same module points Python at the task's copy of the project, where an editable install or PYTHONPATH names the
// original (volley_project_copy.py). It works on the finished search path, so it need not know the installer or the
// kind of environment. A process that reads an original all the same is reported by [Observer.OriginalReads]. The hook
// sees such reads. For a Python that may have run without it, all modules count that the client has found importable.
//
// The processes of a sweep or an array are also described for package trialfiles (trial_watch.go). Neither source sees a
// shell or torch.save use a file outside the task's directory. So when such a process ends, the worker looks at what has
// changed in the places that it names (named_places.go), and the time of the last access tells whether that was read.
//
// Whatever keeps a source from seeing all becomes a gap in the record, and never fails a task.
//
// Of a task that is killed with its worker, the reads up to its last checkpoint are known.
//
// A worker has one [Monitor], each job a [Recorder], and each slot an [Observer] for its present job. All are safe for
// concurrent use.
package taskreads
