// SPDX-License-Identifier: Apache-2.0

// Package jobfile reads the strict YAML job file and makes a [volleyv1.JobSpec]
// of it: one form for one task and for 10^8.
//
// [Load] may ask a registry for an image. It reads each file once, and blocks
// until it is done or its context ends. It writes only a cache of the digests
// of files, environments and images, in the user's cache directory, and
// for a map a temporary file that lasts until Loaded.Data is closed.
//
// Errors. Load returns an [*Error]: a list of [Diagnostic], in the order of the
// file, each with file, line, column, the source line with a caret, the path of
// the key, and what to do. Checks come in stages (syntax, keys and types,
// meaning, disk) and a stage with errors is the last, because follow-up errors
// would hide the cause. Lines and columns count from 1, columns in characters,
// as editors do.
//
// Warnings. They are findings, in the order of the file. The loader does not
// apply the job's rules to them. They are stored with the job, so the values of
// its secrets are taken out (finishWarnings in warning_list.go).
//
// Order. Everything that becomes part of a point's identity has an order that
// depends on the text and the files alone: parameters as declared, inputs
// sorted by path, maps (`env`, `labels`) as written.
//
// Snapshot. The digests that Load computes are those of the content at that
// moment. A file that changes between Load and its upload no longer has its
// digest, which the receiver notices; nothing here locks files.
//
// Flows. Each of the `steps` gets the defaults, and is then decoded and loaded
// like a job file of its own. They share what they read from the disk and from
// registries.
//
// Inner shells. Workers quote a value only for the shell of `run`. For a further
// one the loader tries every value that it knows, and refuses the job if one
// needs quotes there (checkInnerShells in inner_shell.go). It does not know what
// a step of a flow reports, nor the value of a Ref::.
//
// Strictness. A key that is not known is an error, also when a later version of
// Volley knows it: a job whose `timeout:` is silently ignored costs more than a
// job that is refused.
package jobfile
