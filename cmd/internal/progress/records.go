// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"fmt"
	"io"
	"strings"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// CountsRecords reports whether the records of a map say more than its tasks: a task has several, or has
// succeeded without its record. Or a record is done and its task is not: with `target`, tasks share a process, and all
// of them fail if it is interrupted.
func CountsRecords(j *volleyv1.Job) bool {
	r, tasks := j.GetRecords(), j.GetCounts()
	if r != nil && j.GetBill().GetStoppedAtBudget() {
		return true // its stopped tasks count as failed, and their records do not
	}
	// While tasks run, their records are reported a moment before them.
	moreDone := r.GetReused() > tasks.GetSkipped() || j.GetStoppedAt() != 0 && r.GetReused()+r.GetDone() > tasks.GetSucceeded()
	return r != nil && (r.GetTotal() != j.GetSize() || r.GetFailed() > tasks.GetFailed() || moreDone)
}

// WorkCounts returns the counts that measure the progress of a job, and their total: those of its records
// if CountsRecords, else of its tasks.
func WorkCounts(j *volleyv1.Job) (_ *volleyv1.Counts, total uint64) {
	if !CountsRecords(j) {
		return j.GetCounts(), j.GetSize()
	}
	return recordCounts(j)
}

func recordCounts(j *volleyv1.Job) (_ *volleyv1.Counts, total uint64) {
	r := j.GetRecords()
	return &volleyv1.Counts{Succeeded: r.GetReused() + r.GetDone(), Skipped: r.GetReused(), Failed: r.GetFailed()}, r.GetTotal()
}

// Succeeded says how much of a job has succeeded: "3 of 10 done", "120 of 5,300 records done".
func Succeeded(j *volleyv1.Job) string {
	if j.GetFlow() {
		return doneOf(j, render.StepsDone(j))
	}
	c, _ := WorkCounts(j)
	return doneOf(j, c.GetSucceeded())
}

func doneOf(j *volleyv1.Job, done uint64) string {
	if r := j.GetRecords(); r.GetGrowing() {
		return fmt.Sprintf("%s done of %s found so far", render.Count(done), render.Count(r.GetTotal()))
	}
	if CountsRecords(j) {
		return fmt.Sprintf("%s of %s done", render.Count(done), render.Plural(j.GetRecords().GetTotal(), "record"))
	}
	return fmt.Sprintf("%s of %s done", render.Count(done), render.Count(j.GetSize()))
}

// RecordsText is "5,300 records: 5,299 done (4,999 before), 1 skipped". It is empty if the counts of the
// tasks say the same. Those of shards never do: one can fail as a whole, without an answer for its records.
func RecordsText(r Report) string {
	if !CountsRecords(r.Job) && (r.Job.GetRecords() == nil || r.Noun != "shard") {
		return ""
	}
	c, total := recordCounts(r.Job)
	text := fmt.Sprintf("%s: %s done", render.Plural(total, "record"), render.Count(c.GetSucceeded()))
	if c.GetSkipped() > 0 {
		text += fmt.Sprintf(" (%s before)", render.Count(c.GetSkipped()))
	}
	if c.GetFailed() > 0 {
		text += fmt.Sprintf(", %s %s", render.Count(c.GetFailed()), failedWord(r))
	}
	if left := total - min(finished(c), total); left > 0 {
		text += fmt.Sprintf(", %s not done", render.Count(left))
	}
	return text
}

// GrowthText says why a map that grows has no more records, once it has done some. It is empty if none is left out.
func GrowthText(j *volleyv1.Job) string {
	r := j.GetRecords()
	if r.GetReused()+r.GetDone() == 0 {
		return ""
	}
	return render.Clean(r.GetGrowthNote())
}

// failedWord is what has become of the records that failed. While the job runs they may be tried again.
func failedWord(r Report) string {
	if r.SkipsRecords && r.Job.GetState() == volleyv1.JobState_JOB_STATE_SUCCEEDED {
		return "skipped"
	}
	return "failed"
}

// FailedRecords names the first records that failed or were skipped, with the errors that were not just told.
func FailedRecords(w io.Writer, r Report) error {
	if len(r.FailedRecords) == 0 {
		return nil
	}
	total := max(r.Job.GetRecords().GetFailed(), uint64(len(r.FailedRecords)))
	var b strings.Builder
	fmt.Fprintf(&b, "\n%s\n", r.Style.Red(render.Plural(total, "record")+" "+failedWord(r)+":"))
	for i, c := range r.FailedRecords {
		text := tellRecordError(r, i)
		const most = 200 // cells; `volley results -o jsonl` has all of it
		fmt.Fprintf(&b, "  %s: %s %s\n", render.Clean(c.GetRecordName()), render.Truncate(text, most),
			r.Style.Dim("(task "+client.ChildRef(r.Job, c.GetRecordTask()).String()+")"))
	}
	more := "as a table"
	if n := total - uint64(len(r.FailedRecords)); n > 0 {
		more = "and " + render.Count(n) + " more"
	}
	fmt.Fprintf(&b, "  %s: volley results %s --records --failed\n", more, r.Job.GetId())
	if replacesTable := len(tableRows(r)) < len(untoldRows(r)); replacesTable {
		fmt.Fprintf(&b, "  the whole output: volley logs %s\n", client.ChildRef(r.Job, r.FailedRecords[0].GetRecordTask()))
		if r.Hint != "" {
			fmt.Fprintf(&b, "\n%s\n", render.Clean(r.Hint))
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// tellRecordError returns the error of the report's record number i, or says where it stands already.
func tellRecordError(r Report, i int) string {
	text := errorOfRecord(r.FailedRecords[i])
	isTold := i == 0 && wasToldLast(r, text)
	if isTold || (i > 0 && text == errorOfRecord(r.FailedRecords[i-1])) {
		return "the same error"
	}
	switch earlier := findEarlierError(r, i); {
	case earlier == client.ChildRef(r.Job, r.FailedRecords[i].GetRecordTask()).String():
		return "the error above"
	case earlier != "":
		return "the same error as " + earlier
	}
	return r.Shown.shortenRecordError(text)
}
