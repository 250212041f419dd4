// SPDX-License-Identifier: Apache-2.0

package selfreport

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/data/metrichistory"
	"github.com/volley-batch/volley/internal/data/results"
	"github.com/volley-batch/volley/internal/sys/filerights"
	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/taskfile"
)

const (
	// MaxOutput limits a finished report, in bytes.
	MaxOutput = 64 << 10
	// MaxMerged limits a report while its task runs, in bytes.
	MaxMerged = 16 * MaxOutput
)

// Report is what one task has reported so far. The zero Report is empty.
type Report struct {
	object *results.Object // nil: nothing
	// remarks are for the reason of the attempt, which has room for fewer than findings.
	remarks  []string
	findings []*volleyv1.Finding
	// dropped names the first values that were left out to make room.
	dropped []string
	losses  losses
	// hasOwnFile: some values are from a file that may be the program's own.
	hasOwnFile bool
	FileRole   FileRole
	// OfSeveralRecords is set for a process of a map that has several records. Several objects in its
	// results.json are then probably meant as rows.
	OfSeveralRecords bool
	// Rights are those with which MergeFile and MergeNamedFile read; nil: the worker's.
	Rights *filerights.Rights
	// History has the numbers among the "metrics" of the lines.
	History metrichistory.History
}

// severalObjects is the problem of such a file.
const severalObjects = "it has several objects, and only the last value of each key counts: for a row for each record, write one object a line to results.jsonl"

// Summary is a finished report.
type Summary struct {
	Output    []byte // a JSON object; nil: the task has reported nothing
	Metric    float64
	HasMetric bool
	Remarks   string // for the reason of the attempt
	// Findings are the warnings among Remarks, and those for which it has no room.
	Findings []*volleyv1.Finding
	// Loss is something unread on which the job's result depends, or nil. It is in neither Remarks nor Findings.
	Loss *volleyv1.Finding
}

// merge takes the members of an object, see results.Object.Merge.
func (m *Report) merge(o *results.Object) {
	if m.object == nil {
		m.object = o
	} else {
		m.object.Merge(o)
	}
	m.shrink(MaxMerged)
}

// shrink leaves values out until the object has at most that many bytes.
func (m *Report) shrink(most int) {
	if left := m.object.Shrink(most); len(m.dropped) < 2 { // the remark names one, and says whether there are more
		m.dropped = append(m.dropped, left...)
	}
}

// mergeLine returns an error if it has taken nothing.
func (m *Report) mergeLine(line []byte) (results.Remarks, error) {
	o, remarks, err := results.Parse(line)
	if err != nil {
		return remarks, err
	}
	if o.Empty() {
		return remarks, errors.New(`empty object; want {"metrics": {…}} or {"result": {…}}`)
	}
	keys := o.Keys()
	hasStep := slices.Contains(keys, "step") && slices.Contains(keys, "metrics")
	keys = slices.DeleteFunc(keys, func(key string) bool { return hasStep && key == "step" })
	for _, key := range keys {
		if key != "metrics" && key != "result" {
			return remarks, fmt.Errorf(`unknown key %q; want "metrics" or "result"`, text.Clip(key, 60))
		}
		if o.Member(key) == nil {
			return remarks, fmt.Errorf("%s: not a JSON object", key)
		}
	}
	for _, key := range keys {
		part := o.Member(key)
		if key == "metrics" {
			if err := m.addToHistory(o, hasStep); err != nil {
				remarks.Text = strings.TrimPrefix(remarks.Text+"; "+err.Error(), "; ")
			}
			part = results.Within(key, part)
		}
		m.merge(part)
	}
	return remarks, nil
}

func (m *Report) addToHistory(line *results.Object, hasStep bool) (err error) {
	step := uint64(metrichistory.NoStep)
	if hasStep {
		v, ok, _ := line.Metric("step")
		if !ok {
			v = math.NaN()
		}
		if step, err = metrichistory.ToStep(v); err != nil {
			return err
		}
	}
	line.Member("metrics").EachNumber(func(name string, v float64) {
		if lost := m.History.Add(name, step, v); lost != nil && err == nil {
			err = lost
		}
	})
	return err
}

// MergePrinted takes the last values that a task has printed, unless it has reported results of those names.
func (m *Report) MergePrinted(printed []*volleyv1.MetricSeries) {
	for _, s := range printed {
		if !m.object.Empty() && slices.Contains(m.object.Keys(), s.GetName()) {
			continue
		}
		name, _ := json.Marshal(s.GetName()) // a string never fails
		o, _, err := results.Parse(fmt.Appendf(nil, "{%s:%v}", name, s.GetValues()[len(s.GetValues())-1]))
		if err == nil {
			m.merge(o)
		}
	}
}

// Has reports whether the task has reported anything that a metric of that name would mean.
func (m *Report) Has(name string) bool { return m.object.Has(name) }

// HasDiverged reports whether the task has reported NaN or infinity for a metric of that name.
func (m *Report) HasDiverged(name string) bool { return m.object.IsNotFinite(name) }

// MergeLogged takes the last values in a task's metric files, unless it has reported values of those names.
func (m *Report) MergeLogged(logged []*volleyv1.MetricSeries, metric string) {
	for _, s := range logged {
		switch name := s.GetName(); {
		case m.Has(name):
		case name == strings.TrimPrefix(metric, "metrics."):
			m.MergePrinted([]*volleyv1.MetricSeries{{Name: metric, Values: s.GetValues()}})
		default:
			o := new(results.Object)
			o.SetNumber(name, s.GetValues()[len(s.GetValues())-1])
			m.merge(o)
		}
	}
}

// historyPrefix begins the line of HistoryLine. No line of a task that is kept begins with a space.
const historyPrefix = " history "

// HistoryLine returns the history as one line for MergeLineFile, with its newline.
func (m *Report) HistoryLine() []byte {
	return append(base64.StdEncoding.AppendEncode([]byte(historyPrefix), metrichistory.Encode(m.History.Series())), '\n')
}

// MergeLineFile merges a file with lines that the task wrote to the socket of an earlier agent, if
// there is one. A last line without its end is left out: that agent died while it wrote it.
func (m *Report) MergeLineFile(path string) {
	b, _ := os.ReadFile(path) // an error: the task has reported nothing
	for line := range bytes.Lines(b) {
		if history, ok := bytes.CutPrefix(line, []byte(historyPrefix)); ok {
			encoded, _ := base64.StdEncoding.AppendDecode(nil, history)
			_ = m.History.Merge(encoded) // it fails if the line was cut off
		} else if bytes.HasSuffix(line, []byte("\n")) {
			_ = m.MergeLine(bytes.TrimSpace(line)) // the task got the error from the earlier agent
		}
	}
}

// AsLine returns all values of the report as one line for MergeLine, with its newline.
func (m *Report) AsLine() []byte {
	return slices.Concat([]byte(`{"result":`), m.object.Append(nil), []byte("}\n"))
}

// MergeFile merges the results.json in dir, and reports whether all of it was accepted. A file with the
// stamp before is not the task's, and is ignored.
func (m *Report) MergeFile(dir string, before Stamp) (whole bool) {
	return m.mergeFile(m.openFile, filepath.Join(dir, FileName), FileName, before, false)
}

// MergeNamedFile is MergeFile for a task that has a file of another name, because it shares dir.
func (m *Report) MergeNamedFile(dir, name string) (whole bool) {
	return m.mergeFile(m.openFile, filepath.Join(dir, name), FileName, Stamp{}, true)
}

func (m *Report) openFile(path string, flags int, perm os.FileMode) (*os.File, error) {
	return m.Rights.Open(func() (*os.File, error) { return taskfile.OpenFile(path, flags, perm) })
}

// MergeSubfolderFiles takes the results.json that a task has written in a folder below dir, if paths, which are
// relative to dir, has just one. Unless results are wanted, the file may be something else of that name: it then
// counts only if it is a report without fault.
func (m *Report) MergeSubfolderFiles(dir string, paths []string, wanted bool) {
	if len(paths) > 1 && wanted {
		slices.Sort(paths)
		m.NoteUnreadFile(paths[0], fmt.Sprintf("neither it nor %s is read: write one %s, best in $VOLLEY_WORKDIR", paths[1], FileName))
	}
	if len(paths) != 1 {
		return
	}
	root, err := os.OpenRoot(dir) // a process of the task may still put a link in place of a folder
	if err != nil {
		return
	}
	defer root.Close() //nolint:errcheck // only read
	if wanted {
		m.mergeFile(root.OpenFile, paths[0], paths[0], Stamp{}, false)
		return
	}
	if info, err := root.Lstat(paths[0]); err != nil || info.Size() > MaxOutput {
		return
	}
	o, remarks, _, err := readObject(root.OpenFile, paths[0], Stamp{})
	isWhole := err == nil && !remarks.HasLoss
	if isWhole && o != nil && !o.IsJoined() {
		m.merge(o)
	}
}

// mergeFile is MergeFile for any path. Findings call the file by name. isAddressed says that Volley has chosen the path.
func (m *Report) mergeFile(open openFunc, path, name string, before Stamp, isAddressed bool) (whole bool) {
	var last Stamp
	for began := time.Now(); ; {
		o, remarks, stamp, err := readObject(open, path, before)
		switch {
		case errors.Is(err, fs.ErrNotExist), err == nil && o == nil:
			return false
		case errors.Is(err, results.ErrTruncated) && stamp != last && time.Since(began) < writerTimeout:
			last = stamp
			time.Sleep(writerPause)
			continue
		case err != nil:
			m.losses.add(name, err.Error(), isAddressed)
			if o != nil { // the part before the error
				m.losses.beforeCut = o.Numbers(MaxOutput)
				m.hasOwnFile = !isAddressed
				m.merge(o)
			}
			return false
		}
		if remarks.HasLoss {
			m.losses.add(name, remarks.Text, isAddressed)
		}
		losesRows := m.OfSeveralRecords && o.IsJoined()
		if losesRows {
			m.losses.add(name, severalObjects, isAddressed)
		}
		m.hasOwnFile = !isAddressed
		m.merge(o)
		return remarks.Text == "" && !losesRows
	}
}

// socketName is how remarks name the socket.
const socketName = "VOLLEY_SOCKET"

// MergeLine merges one line from the socket: {"metrics": {…}, "step": 5} or {"result": {…}}. The error is for the task,
// and says which part was rejected; the rest is merged.
func (m *Report) MergeLine(line []byte) error {
	const maxRemembered = 4 << 10
	remarks, err := m.mergeLine(line)
	if err != nil {
		m.NoteRejectedLine(err)
		m.losses.lastRejected = string(line[:min(len(line), maxRemembered)])
		return err
	}
	m.losses.lastRejected = ""
	if remarks.HasLoss {
		m.losses.add(socketName, remarks.Text, true)
	}
	if remarks.Text != "" {
		return errors.New(remarks.Text)
	}
	return nil
}

// maxInterim limits the output of an interim summary, in bytes: a worker sends those of all its tasks again and again.
const maxInterim = 2 << 10

// Interim returns what has been reported so far, without remarks, and leaves the report as it is.
func (m *Report) Interim(metric string) (r Summary) {
	if m.object.Empty() {
		return r
	}
	if metric != "" {
		r.Metric, r.HasMetric, _ = m.object.Metric(metric) // Finish remarks on it
	}
	if r.Output = m.object.Append(nil); len(r.Output) <= maxInterim {
		return r
	}
	shrunk, _, err := results.Parse(r.Output)
	if r.Output = nil; err == nil {
		shrunk.Shrink(maxInterim)
		r.Output = shrunk.Append(nil)
	}
	return r
}

// maxRemarks bounds the remarks on one task.
const maxRemarks = 3

// Remark adds a text to the reason of the attempt, unless it is empty or a duplicate, or there are
// maxRemarks already. It is for what explains a failure: a warning goes to Warn.
func (m *Report) Remark(text string) {
	if text != "" && len(m.remarks) < maxRemarks && !slices.Contains(m.remarks, text) {
		m.remarks = append(m.remarks, text)
	}
}

// Warn adds a finding, which may be nil, and remarks on it.
func (m *Report) Warn(f *volleyv1.Finding) {
	if f != nil {
		m.Remark(finding.Sentence(f))
		m.findings = finding.AddToAttempt(m.findings, f)
	}
}

// NoteRejectedLine says why a line on the socket was rejected.
func (m *Report) NoteRejectedLine(err error) { m.losses.add(socketName, err.Error(), true) }

// NoteUnreadFile says why a file is not read that may have results.
func (m *Report) NoteUnreadFile(path, problem string) { m.losses.add(path, problem, false) }

// WarnTogether is Warn for findings that count as one remark.
func (m *Report) WarnTogether(list []*volleyv1.Finding) {
	if len(list) > 0 {
		m.Remark(finding.JoinSentences(list...))
		m.findings = finding.AddToAttempt(m.findings, list...)
	}
}

// IsEmpty reports whether the task has reported no value so far.
func (m *Report) IsEmpty() bool { return m.object.Empty() }

// IsTruncated reports whether values were left out to make room.
func (m *Report) IsTruncated() bool { return len(m.dropped) > 0 }

// Finish extracts the named metric, if any, and then truncates the report to MaxOutput.
func (m *Report) Finish(metric string) (r Summary) {
	hasMetric := metric != "" && m.Has(metric) && !m.losses.hasLaterValue(metric, m.History.MainSeries() != nil)
	if !m.object.Empty() {
		if metric != "" {
			var err error
			if r.Metric, r.HasMetric, err = m.object.Metric(metric); err != nil {
				m.Warn(finding.MetricNotNumber.New(metric, err.Error()))
			}
		}
		m.shrink(MaxOutput)
		if len(m.dropped) > 0 {
			what := strconv.Quote(text.Clip(m.dropped[0], 60)) + " is"
			if len(m.dropped) > 1 {
				what = strconv.Quote(text.Clip(m.dropped[0], 60)) + " and other values are"
			}
			problem := fmt.Sprintf("%s left out: a task can report at most %d KiB; write large values to a separate file", what, MaxOutput>>10)
			m.losses.add("results", problem, !m.hasOwnFile)
		}
		r.Output = m.object.Append(nil)
	}
	r.Loss = m.losses.findDeciding(m.FileRole, metric != "", hasMetric)
	r.Findings = m.findings
	r.Remarks = strings.Join(m.remarks, "; ")
	return r
}
