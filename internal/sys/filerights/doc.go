// SPDX-License-Identifier: Apache-2.0

// Package filerights lets a worker that is root use the files that a job names with the rights of the job's owner.
//
// Root may do too much on a local disk, and too little on a file server with root_squash. So the calling thread takes
// the user's effective ids for the moment, and loses its capabilities. Other goroutines keep those of the process, also the
// ones that are started meanwhile. A file that was opened keeps its rights. Only Linux has ids for each thread.
//
// Everything is safe for concurrent use, and blocks on the disk.
package filerights
