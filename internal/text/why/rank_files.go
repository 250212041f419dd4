// SPDX-License-Identifier: Apache-2.0

package why

// Remarks on a rank whose files are left out. They are the same for all ranks, so that they make one warning.
const (
	OutputsOfRank0     = "the outputs lack files that other ranks than the main one wrote" + addShareFiles
	CheckpointsOfRank0 = "checkpoints have only the files of rank 0, and lack those of other ranks" + addShareFiles

	addShareFiles = ": set `multiNode.shareFiles: true` to keep all"
)
