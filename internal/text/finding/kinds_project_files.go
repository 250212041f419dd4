// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds about which files tasks get, and which count for reuse.
var (
	FileLeftOut = define(topicInputs, &Kind{
		Name:     "file-left-out",
		Severity: Warning,
		Meaning:  "Tasks do not get a file or a link that the job names, or that lies among its inputs or records.",
		Remedy:   "name it in `inputs`",
	})
	FilesCutAtLimit = define(topicInputs, &Kind{
		Name:           "files-cut-at-limit",
		Severity:       Warning,
		Meaning:        "A group of the project's files is not sent, since the job would have too many files or bytes.",
		Remedy:         "name what tasks need in `inputs`, or what they do not need in .volleyignore",
		CommandRemedy:  "name what tasks need with --set inputs=[…], or what they do not need in .volleyignore",
		FunctionRemedy: "name what tasks need in inputs=[…], or what they do not need in .volleyignore",
		Separator:      ": ",
	})
	LargeFileLeftOut = define(topicInputs, &Kind{
		Name:           "large-file-left-out",
		Severity:       Warning,
		Meaning:        "A file that the job does not name is too large to come along by itself.",
		Remedy:         "name what tasks need in `inputs`, or what they do not need in .volleyignore",
		CommandRemedy:  "name what tasks need with --set inputs=[…], or what they do not need in .volleyignore",
		FunctionRemedy: "name what tasks need in inputs=[…], or what they do not need in .volleyignore",
		Separator:      ": ",
	})
	InputMissed = define(topicInputs, &Kind{
		Name:           "input-missed",
		Severity:       Critical,
		Meaning:        "Tasks have looked for files that the project has and their copy lacks.",
		Remedy:         "add `inputs: [<inputs>]`",
		CommandRemedy:  "add --set 'inputs=[<inputs>]'",
		FunctionRemedy: "add inputs=[<quoted_inputs>]",
		Separator:      ": ",
	})
	ListedFolderIncomplete = define(topicInputs, &Kind{
		Name:           "listed-folder-incomplete",
		Severity:       Warning,
		Meaning:        "Tasks have listed a folder of which their copy has only the files that git tracks.",
		Remedy:         "if the folder has their data, add `inputs: [<inputs>]`",
		CommandRemedy:  "if the folder has their data, add --set 'inputs=[<inputs>]'",
		FunctionRemedy: "if the folder has their data, add inputs=[<quoted_inputs>]",
		Separator:      ": ",
	})
	FolderNotCopied = define(topicInputs, &Kind{
		Name:           "folder-not-copied",
		Severity:       Warning,
		Meaning:        "A folder is too large to copy for each task, so tasks share it.",
		Remedy:         "name what the tasks read in `inputs`",
		CommandRemedy:  "name what the tasks read with --set inputs=[…]",
		FunctionRemedy: "name what the tasks read in inputs=[…]",
	})
	LinkOutOfProject = define(topicInputs, &Kind{
		Name:           "link-out-of-project",
		Severity:       Warning,
		Meaning:        "Tasks use a link that leads out of the project. Its target is not sent or not watched.",
		Remedy:         "name the link in `inputs`",
		FunctionRemedy: "name the link in inputs=[…]",
	})
	OutsideFolderCopied = define(topicInputs, &Kind{
		Name:           "outside-folder-copied",
		Severity:       Warning,
		Meaning:        "Nodes that lack a folder outside the project get a copy, and what tasks write there is not kept.",
		Remedy:         "`sendData` chooses for all nodes",
		CommandRemedy:  "--set sendData=true or false chooses for all nodes",
		FunctionRemedy: "sendData=True or False chooses for all nodes",
		Separator:      ": ",
	})
	SecretInInput = define(topicInputs, &Kind{
		Name:     "secret-in-input",
		Severity: Warning,
		Meaning:  "An input contains the value of a secret, and inputs are stored unencrypted.",
		Remedy:   "have the program read $<secret>",
	})
	ChecksumUnknown = define(topicInputs, &Kind{
		Name:     "checksum-unknown",
		Severity: Warning,
		Meaning:  "A path in `checksums` has no checksum, so its content is not checked.",
	})
	PathNotWatched = define(topicInputs, &Kind{
		Name:     "path-not-watched",
		Severity: Warning,
		Meaning:  "A change to a path that tasks may read does not run them again.",
		Remedy:   "name what tasks read in `inputs` or reuse.watch",
	})
	TooManyReads = define(topicInputs, &Kind{
		Name:           "too-many-reads",
		Severity:       Warning,
		Meaning:        "Tasks have read more files in a folder than are recorded, so a change to some does not run them again.",
		Remedy:         "add `reuse: {watch: [<watch>]}`",
		CommandRemedy:  "add --set 'reuse.watch=[<watch>]'",
		FunctionRemedy: `add reuse={"watch": [<quoted_watch>]}`,
		Separator:      ": ",
	})
	SnapshotMayAge = define(topicInputs, &Kind{
		Name:     "snapshot-may-age",
		Severity: Warning,
		Meaning:  "A definition, a flow or a schedule keeps files, records or an image as they are now.",
		Remedy:   "register it again when they change",
	})
)
