// SPDX-License-Identifier: Apache-2.0

package finding

// RecordsFailed is no warning, and no row of the table. It has the reason of a task whose records have failed, with the values
// of RecordsSkipped, which the coordinator's state decides by.
var RecordsFailed = &Kind{Name: "records-failed", Severity: Warning}

// The kinds about what the tasks of a map make of their records.
var (
	// RecordsSkipped has the values count and error. Its subject and error are those of the first record.
	RecordsSkipped = define(topicRecords, &Kind{
		Name:     "records-skipped",
		Severity: Warning,
		Meaning:  "Records have failed, and `onError: skip` has left them out. `volley results` has their errors, and the next run tries them again.",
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
		Meaning:  "A record has several rows, or adds a record that is too large. If you allow that, the last row counts and the large record is left out.",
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
