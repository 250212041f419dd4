// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"
	"strings"

	"github.com/volley-batch/volley/internal/data/rows"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// mapSpace is a map of some records: in shards, unless there are as many tasks.
func mapSpace(records, tasks uint64, skip bool) *volleyv1.Space {
	m := &volleyv1.Map{Data: &volleyv1.DataSet{Records: records, Tasks: tasks}}
	if tasks != records {
		m.Data.Layout = []byte("layout")
	}
	if skip {
		m.OnError = volleyv1.OnError_ON_ERROR_SKIP
	}
	return &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: m}}
}

// mapOfSubmit reads records=N [skip] [reused=N] [seed=TASK:RUNS].
func (a args) mapOfSubmit(op *journalv1.Submit) {
	if n := a.numOf("records", 0); n > 0 {
		op.Spec.Space = mapSpace(n, op.GetSize(), a.flag("skip"))
	}
	if most := a.numOf("grow", 0); most > 0 {
		op.Spec.Space = mapSpace(1, 1, false)
		op.Spec.Space.GetMap().Grow = &volleyv1.Grow{MaxRecords: most}
	}
	if a.flag("parts") {
		op.Spec.Results = &volleyv1.ResultTable{To: "/table", WrittenByTasks: true}
	}
	if a.flag("tpe") {
		op.Spec.Space = adaptiveSpace(op.GetSize())
	}
	op.ReusedRecords = a.numOf("reused", 0)
	if v, ok := a.get("seed"); ok {
		task, done, _ := strings.Cut(v, ":")
		op.DoneRecords = []*volleyv1.RecordReport{{Index: a.parse(task), Done: a.runs(done)}}
	}
}

// recordsOfReport reads of=TASK [done=RUNS] [bad=RUNS] [row=TEXT] [torn].
func (a args) recordsOfReport() []*volleyv1.RecordReport {
	task, ok := a.get("of")
	if !ok {
		return nil
	}
	r := &volleyv1.RecordReport{Index: a.parse(task), Done: a.runsOf("done"), Failed: a.runsOf("bad")}
	if text, ok := a.get("row"); ok {
		r.Rows = rows.Append(nil, rows.Entry{Text: []byte(text)})
	}
	if a.flag("torn") {
		r.Rows = r.Rows[:len(r.Rows)-1]
	}
	return []*volleyv1.RecordReport{r}
}

// storeRows is about the first bytes=N that a job holds, or all; other: as if they had been others.
func (a args) storeRows(s *script) *journalv1.StoreRows {
	in, _ := a.get("in")
	held := s.st.Job(a.num(0)).HeldRows()
	held = held[:a.numOf("bytes", uint64(len(held)))]
	op := &journalv1.StoreRows{Job: a.num(0), Digest: []byte(strings.Repeat(in, 32)), Length: uint64(len(held)), Sum: OutputSum(held)}
	if a.flag("other") {
		op.Sum++
	}
	return op
}

// addRecords reads JOB [records="a b"] [size=N] [reruns=N] [read=VERSION]. The defaults are those of the job.
func (a args) addRecords(s *script) *journalv1.AddRecords {
	j := s.st.Job(a.num(0))
	records, _ := a.get("records")
	return &journalv1.AddRecords{
		Job: j.ID, Records: strings.Fields(records), Size: a.numOf("size", j.Size), Reruns: a.numOf("reruns", j.Growth().Reruns), ReadVersion: a.numOf("read", j.Growth().RowsVersion),
	}
}

func (s *script) records(id uint64) {
	j := s.st.Job(id)
	c := j.Proto().GetRecords()
	fmt.Fprintf(&s.out, "records of job %d: total=%d reused=%d done=%d failed=%d", id, c.GetTotal(), c.GetReused(), c.GetDone(), c.GetFailed())
	if added := j.AddedRecords(); len(added) > 0 {
		fmt.Fprintf(&s.out, "; added: %s", added)
	}
	for i := range j.PartlyDone() {
		fmt.Fprintf(&s.out, "; done of %d: %s", i, runs(sharding.NewSet(j.DoneRecords(i)...).AppendPacked(nil)))
	}
	for i := range j.WithFailedRecords() {
		fmt.Fprintf(&s.out, "; failed of %d: %s", i, runs(sharding.NewSet(j.FailedRecords(i)...).AppendPacked(nil)))
	}
	if c.GetHasRows() {
		s.out.WriteString("; rows:")
	}
	for _, chunk := range j.RowChunks() {
		if chunk.Digest != "" {
			fmt.Fprintf(&s.out, " in %.4s", chunk.Digest)
		}
		for rest := chunk.Held; len(rest) > 0; {
			var e rows.Entry
			var err error
			if e, rest, err = rows.Cut(rest); err != nil {
				s.t.Fatal(err)
			}
			fmt.Fprintf(&s.out, " %s", e.Text)
		}
	}
	s.out.WriteString("\n")
}
