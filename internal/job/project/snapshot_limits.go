// SPDX-License-Identifier: Apache-2.0

package project

// The most that a job copies of its project.
const (
	DefaultSnapshotBytes = 256 << 20
	DefaultSnapshotFiles = 10_000
)

// MaxFilesBeside is the most entries of a folder that come along with one of its files. A larger one is a data set.
const MaxFilesBeside = 200

// SkippedDirs are never inputs: they change whenever the job runs, or hold
// every version of it.
var SkippedDirs = []string{".git", ".volley", "__pycache__"}
