// SPDX-License-Identifier: Apache-2.0

// Package atomicfile replaces files atomically: a reader sees the old content or the new, never a part.
//
// The new content is written to a file in the same directory, which then takes the name of the old one.
// Until then its name begins with Prefix, and a process that is killed leaves it there. So whoever owns a
// directory calls RemoveLeftovers when it opens it.
//
// Each write says what it has to survive. Commit and Write wait for the disk, and what they have written
// survives a power cut. CommitNoSync and WriteNoSync do not wait: what they have written survives the death
// of the process, and may be old, empty or torn after a power cut.
//
// A file belongs to the user who replaces it, and its mode is the one that is asked for, less the umask: one
// that was there with a wider mode does not pass it on.
//
// Several processes may replace the same file at once; the last one wins.
package atomicfile
