// SPDX-License-Identifier: Apache-2.0

// Package project finds the files that a program needs by reading it, so that a
// task behaves as the command does when the user runs it. Nothing is executed.
//
// A [Finder] is given a job's command or `run` text. It follows Python imports
// (also through packages, sys.path, PYTHONPATH and importlib with a literal
// name), the scripts that a shell sources and calls, the sources that programs
// in other languages load, makefiles, tests and configurations.
//
// It also finds data: files that a program opens by a literal path, unless it
// writes them, which makes them outputs of an earlier run. Any string that is
// the path of a file counts, whoever opens it in the end: a missing input fails
// the task, while a needless one only reruns it after a change.
//
// In place ([Options].InPlace) the outputs of the last run are still there, and
// mistaking one for an input reruns everything every time. So there are three
// degrees of certainty. A file that is read is an input unless it is seen to be
// written. A file that is only named is an input if it looks like one and all
// of the programs' writes are known. The rest is [AccessLog.Unwatched],
// which is told apart later, by when it changes.
//
// Code outside the project is followed too, except into system directories and
// installed packages. Tasks use it in place if its path does not depend on
// their working directory. What does, such as ../data/x.csv, a [Probe] finds,
// and it becomes part of the project.
//
// Tasks get a directory with all its files, or empty if programs write results
// there, or not at all. With only some of its files, a program that lists it
// would succeed with a wrong result.
//
// Python's module search is implemented here. Other tools ask the interpreter
// (modulefinder, PyInstaller), which needs the tasks' environment, or look only
// at import statements (grimp, pipreqs), which misses the search path.
//
// A Finder is not safe for concurrent use. It blocks on the disk, and caches
// what it has read.
package project
