// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds about the checkpoints of a task.
var (
	CheckpointNotStored = define(topicCheckpoints, &Kind{
		Name:     "checkpoint-not-stored",
		Severity: Critical,
		Meaning:  "A task's newest save is in no checkpoint, because it is not whole or the store has not taken it.",
		Remedy:   "if that is as it should be, let rank 0 run `volley checkpoint commit`",
	})
	CheckpointWouldNotResume = define(topicCheckpoints, &Kind{
		Name:      "checkpoint-would-not-resume",
		Severity:  Warning,
		Meaning:   "A task has succeeded, but after an interruption it would have started over.",
		Remedy:    "name the folder of its saves in checkpoint.dir",
		Separator: ": ",
	})
	RanksNeverCommitted = define(topicCheckpoints, &Kind{
		Name:      "ranks-never-committed",
		Severity:  Critical,
		Meaning:   "Ranks have written to their checkpoint directories, but the job has no checkpoint.",
		Remedy:    "they start over unless each calls `volley checkpoint commit --step N`, or the job sets `multiNode.shareFiles: true`",
		Separator: ": ",
	})
	RankCheckpointsMissing = define(topicCheckpoints, &Kind{
		Name:      "rank-checkpoints-missing",
		Severity:  Warning,
		Meaning:   "Checkpoints lack what other ranks than rank 0 have saved.",
		Remedy:    "set `multiNode.shareFiles: true` to keep all",
		Separator: ": ",
	})
	NodeCheckpointsDiffer = define(topicCheckpoints, &Kind{
		Name:     "node-checkpoints-differ",
		Severity: Critical,
		Meaning:  "Nodes have written different bytes to one file of a checkpoint, and only one version is kept. Let one rank write it, or put the rank into its name.",
	})
	CheckpointMaybeIncomplete = define(topicCheckpoints, &Kind{
		Name:     "checkpoint-maybe-incomplete",
		Severity: Critical,
		Meaning:  "A checkpoint of several nodes may differ from what a shared folder would have.",
	})
)
