// SPDX-License-Identifier: Apache-2.0

// Package resumeargs implements checkpoint.resumeArgs: the words that make a program continue from its own save.
//
// [Check] and [InsertIntoScript] say where the words go in a command; they are pure. [Files.Resolve] says whether a
// restored directory has something to resume from, and which save is the newest complete one. It blocks on the
// disk, and follows no link out of the directory.
package resumeargs
