// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds about files of a task that are not kept.
var (
	OutputsMatchNothing = define(topicWritten, &Kind{
		Name:     "outputs-match-nothing",
		Severity: Warning,
		Meaning:  "A task has written no file that `outputs` matches. Compare its patterns with the paths that the program writes.",
	})
	OutputLeftOut = define(topicWritten, &Kind{
		Name:     "output-left-out",
		Severity: Critical,
		Meaning:  "Something that `outputs` names is no regular file, or could not be stored after the task was stopped.",
	})
	OutputsNotCopied = define(topicWritten, &Kind{
		Name:     "outputs-not-copied",
		Severity: Warning,
		Meaning:  "Outputs are kept, but a node has not copied them to `outputs.to`. `volley run` or `volley get --restore` does that.",
	})
	RankOutputsMissing = define(topicWritten, &Kind{
		Name:      "rank-outputs-missing",
		Severity:  Warning,
		Meaning:   "The outputs of a multi-node job lack files that other ranks than the main one have written.",
		Remedy:    "set `multiNode.shareFiles: true` to keep all",
		Separator: ": ",
	})
	NodeOutputsMissing = define(topicWritten, &Kind{
		Name:     "node-outputs-missing",
		Severity: Critical,
		Meaning:  "The outputs of a job with `multiNode.shareFiles` lack files of one of its nodes.",
	})
	NodeOutputsDiffer = define(topicWritten, &Kind{
		Name:     "node-outputs-differ",
		Severity: Critical,
		Meaning:  "Nodes have written different bytes to one output, and only one version is kept. Let one rank write it, or put the rank into its name.",
	})
	WrittenFilesDiscarded = define(topicWritten, &Kind{
		Name:      "written-files-discarded",
		Severity:  Critical,
		Meaning:   "A task has written files into its image, or beside the copy of a remote input, where they are deleted.",
		Remedy:    "write them to the task's directory and name them in `outputs`, or to a `workdir`",
		Separator: ": ",
	})
)
