// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds about files through which trials spoil each other.
var (
	TrialsShareFile = define(topicWritten, &Kind{
		Name:      "trials-share-file",
		Severity:  Warning,
		Default:   Fail,
		Meaning:   "Several points of a sweep, or tasks of an array, save to one path outside their own directories. One may be scored with the model of another.",
		Remedy:    "give each a path of its own, such as a relative one inside its directory, or one with its parameters in it",
		Separator: ": ",
	})
	TrialsStartFromSave = define(topicWritten, &Kind{
		Name:           "trials-start-from-save",
		Severity:       Warning,
		Default:        Fail,
		Meaning:        "The tasks of a sweep, an array or a multi-node job have loaded a save that was there before, such as that of a run by hand. Ignore this kind if they should.",
		Remedy:         "to leave it out, name it in `outputs`, as in `outputs: [<outputs>]`",
		CommandRemedy:  "to leave it out, add --set 'outputs=[<outputs>]'",
		FunctionRemedy: "to leave it out, name it in outputs=[…]",
		Separator:      ": ",
	})
)
