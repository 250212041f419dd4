// SPDX-License-Identifier: Apache-2.0

// Package inputtree makes the files of a project one value: a tree of digests that a job names by its root.
//
// In memory a job always has its complete JobSpec.inputs, so that no code which judges or runs a job has to know of
// trees. Jobs with equal files share one list, and jobs with nearly equal files share most of its elements. So nobody
// may write to the inputs of a job that has come from a [Decoder], and [Clone] copies a job without them.
//
// In requests, journal entries and snapshots, an [Encoder] replaces the list by JobSpec.input_root, and adds the nodes
// that the receiver lacks. The receiver's [Table] has the nodes of all its jobs. So an unchanged project costs 32 bytes,
// and an edit about 3 KB.
//
// # Shape
//
// The leaves are runs of the list, in its order. A run ends where the hash of a path says so, and likewise the runs of
// nodes above. Unlike a tree of folders, that keeps the nodes small when one folder has thousands of files, and an added
// file still changes only one node of each level. Only the Encoder knows that rule. A Decoder takes any tree, so the rule
// may change.
//
// The package is pure. No type is safe for concurrent use, but a [Tree] never changes.
package inputtree
