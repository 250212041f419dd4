// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds about what the tasks of a map make of their records.
var (
	// RecordsSkipped has the values count and error. Its subject and error are those of the first record.
	RecordsSkipped = define(topicRecords, &Kind{
		Name:     "records-skipped",
		Severity: Warning,
		Meaning:  "Records have failed, and `onError: skip` has left them out. `volley results` has their errors, and the next run tries them again.",
	})
	// RecordsFailed has the values of RecordsSkipped.
	RecordsFailed = define(topicRecords, &Kind{
		Name:     "records-failed",
		Severity: Warning,
		Meaning:  "A task has failed because some of its records have. `volley results` has their errors.",
	})
	RecordsWithoutRow = define(topicRecords, &Kind{
		Name:          "records-without-row",
		Severity:      Warning,
		Default:       Fail,
		Meaning:       "A program has succeeded without a row for some of its records, which count as done.",
		Remedy:        "with `onError` in the job file they would fail",
		CommandRemedy: "with `--set onError=skip` they would count as failed",
	})
	RowsNotMatched = define(topicRecords, &Kind{
		Name:      "rows-not-matched",
		Severity:  Warning,
		Meaning:   "Rows are left out, because neither their fields nor their order say which records they belong to.",
		Remedy:    "give each a key of its record, or \"record\": N",
		Separator: ": ",
		Default:   Fail,
	})
	RowLeftOut = define(topicRecords, &Kind{
		Name:     "row-left-out",
		Severity: Warning,
		Default:  Fail,
		Meaning:  "A line is no valid row, a later row replaces it, or a record that it adds is too large.",
	})
	RowsMatchedByGuess = define(topicRecords, &Kind{
		Name:      "rows-matched-by-guess",
		Severity:  Warning,
		Meaning:   "Rows were matched with records by their order, or by a field that may mean something else.",
		Remedy:    "repeat a field of the record, such as its id, in each row, and more fields if records share it",
		Separator: ": ",
	})
	RowsMaybeShifted = define(topicRecords, &Kind{
		Name:         "rows-maybe-shifted",
		Severity:     Warning,
		Default:      Fail,
		Meaning:      "A program was interrupted before the order of its rows could be checked, so rows may be on the wrong records.",
		Remedy:       "run the job with --fresh",
		PythonRemedy: "run the job with fresh=True",
		Separator:    ": ",
	})
	RowsNotFlushed = define(topicRecords, &Kind{
		Name:     "rows-not-flushed",
		Severity: Warning,
		Meaning:  "A warm program has printed a row only after its input was closed.",
		Remedy:   "if it buffers its output, flush after each row: print(…, flush=True) or python -u, fflush() in awk, mawk -W interactive, jq --unbuffered, sed -u",
	})
	// ProgramRestarted has the values ending, such as "exit code 1", and repeats_records, which is "true" or "false".
	ProgramRestarted = define(topicRecords, &Kind{
		Name:     "program-restarted",
		Severity: Warning,
		Meaning:  "A warm program has ended unasked, or has failed many records in a row, and was started again. `volley logs` has its last messages.",
	})
	ProgramWarning = define(topicRecords, &Kind{
		Name:     "program-warning",
		Severity: Warning,
		Meaning:  "A warm program has sent a warning, as `map_batches` does when its rows cannot be joined to their records.",
	})
	PathNotUTF8 = define(topicRecords, &Kind{
		Name:      "path-not-utf8",
		Severity:  Warning,
		Meaning:   "A warm program has got the name of a file that is not UTF-8.",
		Remedy:    "Python opens that, for other languages rename the file",
		Separator: ": ",
	})
)
