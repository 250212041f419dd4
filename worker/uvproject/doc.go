// SPDX-License-Identifier: Apache-2.0

// Package uvproject lets the tasks of a job share the environment of `uv run`.
//
// uv makes its environment in the project's directory, and each task has its
// own. So the worker keeps one more copy of the job's files, which no task runs
// in, and names it in UV_PROJECT. The first `uv run` makes the environment
// there, under uv's own lock, and the others find it up to date. Volley runs no
// command of uv.
//
// Packages that are installed as editable then point to that copy, never to
// another task's. PYTHONPATH puts the task's own copies before them.
//
// That lock lies in TMPDIR. In a sandbox each slot has its own TMPDIR, and
// perhaps its own user, so there each slot gets its own copy.
//
// The copies lie in ROOT/.uv/JOB. Methods block on the disk, and may be called
// concurrently.
package uvproject
