// SPDX-License-Identifier: Apache-2.0

// Package inputcheck notices changes to what tasks use in place, where anybody may change it after the job was
// submitted. Later jobs may reuse a result only if no such change can have reached its task.
//
// A [Checker] has the files that all tasks read in place. They must be as submitted at the start and at the end of a
// task. A file is read once for each size and modification time that it has, and one check serves all tasks that wait
// for it. Folders of data are not checked, since they may have millions of files.
//
// [Originals] has the files of which tasks get copies. It is asked only about those that a task has read in place all
// the same, which package taskreads tells.
//
// [Packages] has the environments. An install changes the time of a package folder, so one stat before and after each
// task finds it. An edit by hand is only found by listing all files, which is done when a task ends, but for at most a
// twentieth of the time. So an edit can go unnoticed by a task that is shorter than twenty listings. Data files
// do not count, since libraries write them.
package inputcheck
