// SPDX-License-Identifier: Apache-2.0

package records

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"io/fs"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/internal/sys/filerights"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// pollEvery is how often the file of a running process is read.
const pollEvery = 500 * time.Millisecond

// socketName is how remarks name the socket.
const socketName = "VOLLEY_SOCKET"

// Process describes a process that gets some of the records of its task.
type Process struct {
	// Seq tells it from the other processes of the task.
	Seq     uint64
	Offsets []sharding.Run
	// Path is its file of rows, and Before the stamp of what was there before it started.
	Path   string
	Before Stamp `json:",omitzero"`
	// Rights are those with which Path is read; nil: the worker's.
	Rights *filerights.Rights `json:",omitempty"`
	// Files: the records are files.
	Files bool `json:",omitempty"`
	// ErrorsInFile: the key "error" makes a record fail in the file too, not only on the socket.
	ErrorsInFile bool `json:",omitempty"`
	// AllOrNothing: its rows count only if it succeeds. With one record that is always so: the file may be
	// the log of a long computation.
	AllOrNothing bool `json:",omitempty"`
	// DistrustOrder: the program is known not to write one row for each record.
	DistrustOrder bool `json:",omitempty"`
}

// Ending is how a process ended.
type Ending uint8

const (
	// Succeeded is an exit with 0.
	Succeeded Ending = iota
	// Failed is an end that a record may have caused.
	Failed
	// Interrupted is any other end, such as a preemption.
	Interrupted
	running
)

// Summary is what a Collector has found.
type Summary struct {
	// Rows counts the rows that were read.
	Rows uint64
	// AnswersAll: each record has a row.
	AnswersAll bool
	// OrderRefuted: the program does not write one row for each record, and its rows do not name theirs.
	OrderRefuted bool
	// Proposed: the process has not succeeded, and rows were matched by their order.
	Proposed bool
	// HasFile: the process has made a file for rows, even if that is empty.
	HasFile bool
	// FileRecorded: there is a file, and all its lines are in the write-ahead file.
	FileRecorded bool
	// Error is that of the row of a single record, if the process has not succeeded.
	Error string
	// unreadable is the error of the records without a row, if a line may have been theirs.
	unreadable string
	// Remarks say what was left out, for the reason of the attempt.
	Remarks []string
	// Findings has the findings of each of Remarks.
	Findings [][]*volleyv1.Finding
}

// addRemark makes one remark of the findings, if there are any.
func (s *Summary) addRemark(list ...*volleyv1.Finding) {
	if len(list) > 0 {
		s.Remarks = append(s.Remarks, finding.JoinSentences(list...))
		s.Findings = append(s.Findings, list)
	}
}

// Collector gives the rows of one process to a Tracker. It is safe for concurrent use.
//
// While the process runs, only rows that name their record are taken. At its end all rows are read again, so
// it does not matter how the file came to be.
type Collector struct {
	tracker *Tracker
	proc    Process
	offsets sequence

	mu        sync.Mutex
	source    Source
	ended     bool
	announced bool     // the write-ahead file describes the process
	taken     []uint32 // by position, the hash of the row that the tracker has; nil: it has none
	// socketFrom is the position in the write-ahead file before the rows from the socket.
	socketFrom    int64
	hasSocketRows bool
	socket, file  *pass // of the running process; nil: no row yet
	read          Stamp // the part of the file that has been read
	timer         *time.Timer
}

// NewCollector returns the collector of a process that is about to start. It uses source until End or
// Abandon. A task with one record of the data set costs no system call until it has a row.
func NewCollector(t *Tracker, p Process, source Source) *Collector {
	c := resumeCollector(t, p, source)
	if t.Len() > 1 || p.Before != (Stamp{}) || t.task.AddedRecord != "" {
		c.writeProcessFrame()
	}
	return c
}

func resumeCollector(t *Tracker, p Process, source Source) *Collector {
	c := &Collector{tracker: t, proc: p, offsets: newSequence(p.Offsets), source: source}
	c.proc.AllOrNothing = p.AllOrNothing || c.offsets.len() == 1
	return c
}

// Process describes the process.
func (c *Collector) Process() *Process { return &c.proc }

// Follow reads the file from time to time until the end.
func (c *Collector) Follow() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.proc.AllOrNothing {
		c.timer = time.AfterFunc(pollEvery, c.readNewLines)
	}
}

// AddSocketRow takes a row from the socket, and writes it ahead. The error says what is wrong with it.
func (c *Collector) AddSocketRow(row []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ended {
		return errors.New("the task has ended")
	}
	if !c.announced {
		c.writeProcessFrame()
	}
	if c.socket == nil {
		c.socket = c.newPass(true, running, reading{})
		c.readSocketRows(c.socket) // those that an earlier agent got
	}
	if !c.socket.tooMany {
		c.hasSocketRows = true
		c.tracker.writeFrame(frameSocketRow, row, true)
	}
	err := c.socket.addLine(row, nil)
	c.socket.releaseIfFinished(running)
	if err != nil {
		return fmt.Errorf("the row %w", err)
	}
	return nil
}

// readNewLines reads the new lines of the file.
func (c *Collector) readNewLines() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ended {
		return
	}
	if c.timer != nil {
		defer c.timer.Reset(pollEvery)
	}
	f, _ := c.openFile() // End reports errors
	if f == nil {
		return
	}
	defer f.close()
	if c.file == nil || !f.beginsWith(c.read) {
		c.file, c.read = c.newPass(c.proc.ErrorsInFile, running, reading{}), Stamp{Inode: f.Inode, Size: c.oldSize(f)}
	}
	if !c.file.tooMany {
		c.read.Size, _ = readFile(f, c.read.Size, c.file, running)
		c.file.releaseIfFinished(running)
	}
	c.read.Tail = f.tailSum(c.read.Size)
}

// DistrustOrder sets Process.DistrustOrder, for what has shown since the process started.
func (c *Collector) DistrustOrder() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.proc.DistrustOrder = true
}

// Abandon leaves the rows to the next agent.
func (c *Collector) Abandon() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopFollowing()
}

// End takes the rows of a process that has ended. Without mayHaveFile it is known to have left no file.
func (c *Collector) End(how Ending, mayHaveFile bool) (sum Summary) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopFollowing()
	if mayHaveFile {
		c.endFile(how, &sum)
	}
	if c.hasSocketRows {
		c.takeRows(socketName, true, how, true, &sum, c.readSocketRows)
	}
	if how == Succeeded && sum.unreadable != "" {
		c.tracker.FailUnanswered(c.proc.Offsets, sum.unreadable)
	}
	c.tracker.AwaitOutputs()
	if c.announced {
		c.tracker.writeFrame(frameProcessEnd, nil, false)
	}
	if sum.Rows > 0 {
		sum.FileRecorded = c.tracker.Flush() == nil && sum.FileRecorded
	}
	return sum
}

// The methods below are called under mu.

func (c *Collector) writeProcessFrame() {
	head, _ := json.Marshal(c.proc) //nolint:errchkjson // numbers and text
	c.announced, c.socketFrom = true, c.tracker.writeFrame(frameProcess, head, true)
}

func (c *Collector) stopFollowing() {
	c.ended, c.file, c.socket = true, nil, nil
	if c.timer != nil {
		c.timer.Stop()
	}
}

func (c *Collector) endFile(how Ending, sum *Summary) {
	f, err := c.openFile()
	if f != nil {
		defer f.close()
		sum.HasFile = true
		// An old file that has grown may also have been written anew with the same beginning.
		from := c.oldSize(f)
		if from > 0 && how == Succeeded && countLines(f) == c.offsets.len() {
			from = 0
		}
		all := c.takeRows(FileName, c.proc.ErrorsInFile, how, from == 0 || how == Succeeded, sum, func(p *pass) {
			_, err = readFile(f, from, p, how)
		})
		sum.FileRecorded = all && err == nil && c.proc.Before == Stamp{}
	}
	if err != nil {
		sum.addRemark(finding.ResultsNotRead.NewWithRemedy(FileName, FileName+" "+err.Error(), ""))
	}
}

// takeRows reads all rows of one origin, and again if their order turns out to count. It reports whether
// all were recorded.
func (c *Collector) takeRows(origin string, withErrors bool, how Ending, orderKnown bool, sum *Summary, read func(*pass)) bool {
	p, confirmed := c.chooseReading(withErrors, how, read)
	if how != Succeeded && c.offsets.len() == 1 && p.latest.Failed {
		sum.Error = string(p.latest.Text)
	}
	p.releaseIfFinished(how)
	sum.Rows += p.rows
	if how != Succeeded && c.proc.AllOrNothing {
		return false
	}
	refuted := p.refutesOrder(how)
	warnings := finding.Append(nil, p.warnOfMatching(origin, how))
	if p.leftOut > 0 {
		sum.unreadable = p.describeUnreadable(origin)
	}
	sum.OrderRefuted = sum.OrderRefuted || refuted
	sum.addRemark(warnings...)
	// Without a count to check, a line that was left out may have shifted the rows after it.
	useOrder := !refuted && orderKnown && (how == Succeeded || !c.proc.DistrustOrder && p.leftOut == 0 && p.doubts == 0)
	// No later process of the task would notice that the program has passed over a record, so the records run again.
	isUnchecked := how == Interrupted && !confirmed && !p.hasOneRowEach()
	useOrder = useOrder && !isUnchecked
	useDoubtful := how == Succeeded || p.matcher.sawZero || p.matcher.reading.fromOne
	sum.AnswersAll = sum.AnswersAll || p.answersAll() && (p.byOrder == 0 || useOrder) && (p.doubts == 0 || useDoubtful)
	useOrder, useDoubtful = useOrder && p.byOrder > 0, useDoubtful && p.doubts > 0
	if useOrder || useDoubtful {
		again := c.newPass(withErrors, how, p.matcher.reading)
		if useDoubtful {
			again.doubtful = c.recordRow
		}
		if useOrder && how == Succeeded {
			again.ordered = c.recordRow
		} else if useOrder {
			again.ordered, sum.Proposed = c.proposeRow, true
		}
		read(again)
		again.releaseIfFinished(how)
	}
	return how == Succeeded && len(warnings) == 0 && p.leftOut == 0
}

// chooseReading reads the rows in the way that fits them best, and returns that pass. confirmed says that their
// values agree with their order.
func (c *Collector) chooseReading(withErrors bool, how Ending, read func(*pass)) (p *pass, confirmed bool) {
	var finder *renamedFinder
	readAs := func(r reading) {
		p = c.newPass(withErrors, how, r)
		if c.tracker.Len() > 1 {
			finder = &renamedFinder{count: c.offsets.len(), files: c.proc.Files, visit: c.visitRecords}
			p.watch = finder.sampleRow
		}
		read(p)
	}
	readAs(reading{})
	if better, ok := p.matcher.betterReading(); ok {
		readAs(better)
	}
	// A further field may tell apart the records that share a key.
	refuted := p.refutesOrder(how)
	if finder == nil || p.byOrder == 0 || refuted && (!finder.hasNarrowed || p.tooMany || how != Succeeded) {
		return p, finder == nil
	}
	r := p.matcher.reading
	r.renamed = finder.find(func(watch func(*object, match)) {
		again := c.newPass(withErrors, how, p.matcher.reading)
		again.sure, again.watch = nil, watch
		read(again)
	})
	switch {
	case r.renamed == nil:
	case !r.renamed.reordered && !refuted:
		return p, r.renamed.evidence > mayBeComputed && !r.renamed.narrowed
	case r.renamed.evidence == mayBeComputed:
	case how == Succeeded:
		readAs(r)
	default: // some rows may also refer to other records, so neither their values nor their order count
		p.matcher.reordered = true
	}
	return p, false
}

// newPass returns a pass that takes the rows that name their record, if they count.
func (c *Collector) newPass(withErrors bool, how Ending, r reading) *pass {
	p := &pass{matcher: newMatcher(c.offsets.len(), c.proc.Files, r, c.visitRecords), withErrors: withErrors, failsRepeats: c.tracker.task.KeepsAllRows}
	if how == Succeeded || !c.proc.AllOrNothing {
		p.sure = c.recordRow
	}
	return p
}

func (c *Collector) visitRecords(visit func(*object)) (err error) {
	var record object
	var text []byte
	for offset := range All(c.proc.Offsets) {
		if text, err = c.source.AppendJSON(text[:0], c.tracker.Record(offset)); err != nil {
			return fmt.Errorf("cannot be matched with its record: %w", err)
		}
		record.split(text)
		visit(&record)
	}
	return nil
}

// recordRow gives a row to the tracker, unless that has it from an earlier pass.
func (c *Collector) recordRow(e rows.Entry) {
	if c.taken == nil {
		c.taken = make([]uint32, c.offsets.len())
	}
	if sum := uint32(maphash.Bytes(hashSeed, e.Text)) | 1; c.taken[e.Record] != sum {
		c.taken[e.Record], e.Record = sum, c.offsets.at(e.Record)
		c.tracker.recordAnswer(e)
	}
}

func (c *Collector) proposeRow(e rows.Entry) {
	e.Record = c.offsets.at(e.Record)
	c.tracker.propose(e)
}

func (c *Collector) readSocketRows(p *pass) {
	if !c.hasSocketRows {
		return
	}
	_, err := readFrames(c.tracker.framesFrom(c.socketFrom), func(kind frameKind, row []byte, _ int64) {
		if kind == frameSocketRow {
			_ = p.addLine(row, nil) // the pass remembers it
		}
	})
	if err != nil {
		_ = p.addLine(nil, fmt.Errorf("cannot be read back: %w", err))
	}
}

// openFile returns nil without an error if the process has written no file.
func (c *Collector) openFile() (f *resultsFile, err error) {
	if !c.proc.Before.matchesFile(c.proc.Path) {
		if f, err = openResults(c.proc.Path, c.proc.Rights); errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
	}
	return f, err
}

// oldSize returns how many bytes of the file were there before the process started.
func (c *Collector) oldSize(f *resultsFile) int64 {
	if f.beginsWith(c.proc.Before) {
		return c.proc.Before.Size
	}
	return 0
}

// readFile gives the lines of f to a pass, and returns the position after them.
func readFile(f *resultsFile, from int64, p *pass, how Ending) (int64, error) {
	return f.readLines(from, how != running, func(line []byte, ended bool, err error) bool {
		// A process that was cut short may leave half a line.
		if ended || how == Succeeded || err == nil && p.row.parse(line) == nil {
			_ = p.addLine(line, err) // the pass remembers it
		}
		return !p.tooMany && !p.matcher.isBroken()
	})
}

func countLines(f *resultsFile) (n uint64) {
	_, _ = f.readLines(0, true, func(line []byte, _ bool, _ error) bool { // the next reading reports an error
		if len(line) > 0 {
			n++
		}
		return true
	})
	return n
}
