// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds about files through which trials spoil each other.
var (
	TrialsShareFile = define(topicWritten, &Kind{
		Name:      "trials-share-file",
		Severity:  Warning,
		Default:   Fail,
		Meaning:   "A point of a sweep, or a task of an array, has loaded a file to which another one saves, so it may be scored with the model of that one.",
		Remedy:    "give each a path of its own, such as a relative one inside its directory, or one with its parameters in it",
		Separator: ": ",
	})
	TrialsStartFromSave = define(topicWritten, &Kind{
		Name:           "trials-start-from-save",
		Severity:       Warning,
		Default:        Fail,
		Meaning:        "Tasks of a sweep or an array have continued one save that was there before, such as that of a run by hand.",
		Remedy:         "to leave it out, name it in `outputs`, as in `outputs: [<outputs>]`",
		CommandRemedy:  "to leave it out, add --set 'outputs=[<outputs>]'",
		FunctionRemedy: "to leave it out, name it in outputs=[…]",
		Separator:      ": ",
	})
)
