// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds about the folder that `results.to` names.
var (
	RowsDropped = define(topicResults, &Kind{
		Name:      "rows-dropped",
		Severity:  Warning,
		Meaning:   "A job takes rows out of its table, and sets them aside for a time.",
		Remedy:    "<restore> undoes that",
		Separator: ": ",
	})
	OtherRowsDropped = define(topicResults, &Kind{
		Name:          "other-rows-dropped",
		Severity:      Warning,
		Meaning:       "A job without `results.add` would drop the rows of another source, or none of the rows of its table is of one of its records.",
		Remedy:        "<restore> undoes that, and `add: true` under `results` keeps the rows of other records",
		CommandRemedy: "<restore> undoes that, and `--set results.add=true` keeps the rows of other records",
		Separator:     ": ",
		Default:       Fail,
	})
	TableHasOtherFiles = define(topicResults, &Kind{
		Name:     "table-has-other-files",
		Severity: Warning,
		Meaning:  "A table's folder has files that Volley has not written, and readers will take them for its parts. Move them to another folder.",
	})
	TableContinued = define(topicResults, &Kind{
		Name:     "table-continued",
		Severity: Warning,
		Meaning:  "The job continues a table that a job of another name, project or user has written. If that is not meant, choose another `results.to`.",
	})
	TablePartsChanged = define(topicResults, &Kind{
		Name:     "table-parts-changed",
		Severity: Warning,
		Meaning:  "Parts of a table were changed or copied outside Volley.",
	})
	TableMixesVersions = define(topicResults, &Kind{
		Name:     "table-mixes-versions",
		Severity: Warning,
		Meaning:  "A table keeps rows that another version of the program has made.",
		Remedy:   "a run over their records renews them",
	})
	TableKeyAmbiguous = define(topicResults, &Kind{
		Name:      "table-key-ambiguous",
		Severity:  Warning,
		Meaning:   "The job's key or index column cannot tell its records from those that the table has.",
		Remedy:    "keep a column that can",
		Separator: ": ",
	})
	TableMixesKeys = define(topicResults, &Kind{
		Name:     "table-mixes-keys",
		Severity: Warning,
		Meaning:  "A table keeps rows of runs with another `map.key`, which a changed record does not replace.",
		Remedy:   "to fix that, run all sources again with this one, the oldest first",
	})
	TableInTempFolder = define(topicResults, &Kind{
		Name:      "table-in-temp-folder",
		Severity:  Warning,
		Meaning:   "`results.to` is in a temporary directory, which a cluster's tasks may not see.",
		Remedy:    "choose a shared folder or s3://",
		Separator: ": ",
	})
)
