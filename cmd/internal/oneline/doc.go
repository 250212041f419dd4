// SPDX-License-Identifier: Apache-2.0

// Package oneline turns the words of `volley sweep` and `volley map`, and the flags that they share with `volley run`, into
// the keys of a job file. It is no loader: package jobfile checks those keys like any others, and its errors quote the
// word that a key was made from.
//
// A word that has two likely meanings is refused, with the spelling of each. All errors are about the command line.
//
// A guess about the files that tasks write only creates an empty folder.
//
// [NewMap] reads standard input to its end, and keeps piped lines and arguments in a temporary file until [Job.Close].
// Its memory does not grow with the lines. Paths are relative to the current directory.
package oneline
