// SPDX-License-Identifier: Apache-2.0

// Package destination writes files where users keep them: at a path, or at an s3:// URL.
//
// A file appears whole or not at all, and without Options.NoSync also after a power cut. A process that is killed may
// leave an unfinished multipart upload or, on a file system without O_TMPFILE such as NFS, a hidden file with
// atomicfile.Prefix. Memory does not grow with a file's size.
//
// S3 is reached as in package remote, so remote.WithClient chooses other credentials than those of the process.
// Paths are used only on the calling goroutine, so a thread's own user id applies.
package destination
