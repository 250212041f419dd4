// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds about how a table or the records of a map are read.
var (
	DoubtfulHeader = define(topicRecords, &Kind{
		Name:           "doubtful-header",
		Severity:       Warning,
		Meaning:        "The row that is read as the header looks like a record or a title.",
		Remedy:         "if it is a record, write `header: false`; if not, `header: true`",
		FunctionRemedy: `give the source as {"over": FILE, "header": False} if it is a record, with "skip": LINES if it is a title, or else with "header": True`,
	})
	RowNotData = define(topicRecords, &Kind{
		Name:           "row-not-data",
		Severity:       Warning,
		Meaning:        "A row that runs as a record looks like units, totals or a repeated header.",
		Remedy:         "remove it from the file; if it is a record, write `header: true`",
		FunctionRemedy: `remove it from the file; if it is a record, give the source as {"over": FILE, "header": True}`,
	})
	CellMisread = define(topicRecords, &Kind{
		Name:     "cell-misread",
		Severity: Warning,
		Meaning:  "Cells have decimal commas, separators of thousands or leading spaces, or a Parquet column has long decimals or periods, so tasks may get other values than were meant.",
		Remedy:   "save the table as a workbook, or with numbers such as 1200.5; if it is read right, set `delimiter`",
	})
	DoubtfulTableFormat = define(topicRecords, &Kind{
		Name:           "doubtful-table-format",
		Severity:       Warning,
		Meaning:        "The file looks like another format than it is read as.",
		Remedy:         "name its `format`",
		FunctionRemedy: `name its format, with a source such as {"over": FILE, "format": "tsv"}`,
	})
	TableInOneObject = define(topicRecords, &Kind{
		Name:     "table-in-one-object",
		Severity: Warning,
		Meaning:  "A JSON file seems to hold a whole table in one object, but is read as one record.",
		Remedy:   "write a list of objects; if it is one record, write `format: jsonl`",
	})
	SheetMisread = define(topicRecords, &Kind{
		Name:     "sheet-misread",
		Severity: Warning,
		Meaning:  "A workbook has further sheets, hidden rows, errors, or numbers that are stored as text.",
		Remedy:   "name the one that you mean with `sheet`",
	})
	FormulaNotComputed = define(topicRecords, &Kind{
		Name:     "formula-not-computed",
		Severity: Warning,
		Default:  Fail,
		Meaning:  "The program that wrote a workbook has left its formulas to Excel, so tasks get 0.",
		Remedy:   "open the workbook in Excel or LibreOffice, and save it",
	})
	SamplesMisread = define(topicRecords, &Kind{
		Name:     "samples-misread",
		Severity: Warning,
		Meaning:  "The members of a WebDataset shard do not make the samples that were probably meant.",
		Remedy:   "pack the shard again",
	})
	KeyNotUnique = define(topicRecords, &Kind{
		Name:     "key-not-unique",
		Severity: Warning,
		Meaning:  "Some records have the same `key`, or no value in it.",
		Remedy:   "add a column to the key, or choose another key",
	})
	RowsNotJoinable = define(topicRecords, &Kind{
		Name:     "rows-not-joinable",
		Severity: Warning,
		Meaning:  "The kept columns do not tell which record a row of the results belongs to.",
		Remedy:   "add `indexColumn: row` to `map`, for the position of each record",
	})
	FileColumnUndeclared = define(topicRecords, &Kind{
		Name:      "file-column-undeclared",
		Severity:  Warning,
		Meaning:   "A column names files that are neither in `map.files` nor inputs, so tasks lack them or a changed file keeps its old result.",
		Remedy:    "name the column in `files`, or write `files: []`",
		Separator: ": ",
		Default:   Fail,
	})
	PossibleFileColumn = define(topicRecords, &Kind{
		Name:      "possible-file-column",
		Severity:  Warning,
		Meaning:   "A column that is not in `map.files` has URLs, or paths that tasks may read or write.",
		Remedy:    "name the column in `files`, or write `files: []`",
		Separator: ": ",
	})
	ColumnFilesMissing = define(topicRecords, &Kind{
		Name:     "column-files-missing",
		Severity: Warning,
		Meaning:  "Some files that a column of `map.files` names cannot be found, so their records fail.",
		Remedy:   "correct the paths, or name the folder at which they start in `map.files`",
	})
	LFSPointer = define(topicRecords, &Kind{
		Name:     "lfs-pointer",
		Severity: Warning,
		Meaning:  "A file of the map is a pointer of Git LFS, and not the data.",
		Remedy:   "fetch them with `git lfs pull`",
		Default:  Fail,
	})
	// DamagedFile has the value count. It has no subject if it names several files.
	DamagedFile = define(topicRecords, &Kind{
		Name:     "damaged-file",
		Severity: Warning,
		Meaning: "A tar or Parquet file of the source is cut off or malformed. Its records are left out. If the table may have rows of them and cannot tell which, the run drops no rows, as with `add=True`. " +
			"`map_batches` raises an error, unless it has `errors=\"skip\"`.",
		Default: Warn,
	})
	ShardMissed = define(topicRecords, &Kind{
		Name:     "shard-missed",
		Severity: Warning,
		Meaning:  "A shard has changed or gone between the listing and its task, or the server has failed to send it. Its records are left out. That is an error unless the call has `errors=\"skip\"`.",
		Remedy:   "run the script again",
	})
	LateColumn = define(topicRecords, &Kind{
		Name:     "late-column",
		Severity: Info,
		Meaning: "A shard has a column that the shards which were read before the start do not have, so earlier batches lacked it. " +
			"If records have failed, `map_batches` tries them once more with it.",
		Remedy:  "name it in `columns`",
		Default: Warn,
	})
	WholeShardFails = define(topicRecords, &Kind{
		Name:     "whole-shard-fails",
		Severity: Warning,
		Meaning:  "The map has `onError`, but its shards fail and run again as a whole.",
		Remedy:   "remove `shard`",
	})
	MapWouldFail = define(topicRecords, &Kind{
		Name:     "map-would-fail",
		Severity: Warning,
		Meaning:  "A stored map would fail with the records that are there now.",
		Remedy:   "correct the records or the job file before it runs",
	})
)
