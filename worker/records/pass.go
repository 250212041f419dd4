// SPDX-License-Identifier: Apache-2.0

package records

import (
	"fmt"

	"github.com/volley-batch/volley/internal/data/rows"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	severalRows   = "several rows for one record"
	useListRemedy = "so put several values into a list"
)

// pass is one reading of the rows in a file or on a socket. Its entries name records by their position.
type pass struct {
	matcher *matcher
	// withErrors: the key "error" makes a record fail.
	withErrors bool
	// failsRepeats: so does a second row.
	failsRepeats bool
	// sure takes the rows that name their record, doubtful those that may, and ordered the others; nil: they
	// are only counted.
	sure, doubtful, ordered func(rows.Entry)
	// watch sees each row that has found a record; it may be nil.
	watch func(*object, match)

	lines                           int
	rows, byOrder, repeated, doubts uint64
	errors                          uint64
	leftOut                         int    // lines
	firstLeftOut                    string // says why
	tooMany                         bool   // a row has found no record, so the rest was not read
	// latest is held back, since the program may not be done with its record. takeLatest gets it; nil: nobody.
	latest     rows.Entry
	takeLatest func(rows.Entry)

	row object
	buf []byte
}

// addLine takes the next line, or the reason why it is left out. It returns why the line is left out.
func (p *pass) addLine(line []byte, err error) error {
	p.lines++
	if err == nil && len(line) == 0 {
		return nil
	}
	if err == nil {
		err = p.row.parse(line)
	}
	var m match
	if err == nil {
		m, err = p.matcher.match(&p.row)
	}
	if err != nil {
		if p.leftOut++; p.leftOut == 1 {
			p.firstLeftOut = fmt.Sprintf("line %d %v", p.lines, err)
		}
		return err
	}
	p.rows++
	if m.kind == unmatched {
		p.tooMany = true
		return nil
	}
	if m.kind == byOrder {
		p.byOrder++
	}
	if m.repeated {
		p.repeated++
	}
	if p.watch != nil {
		p.watch(&p.row, m)
	}
	if !m.repeated || p.latest.Record != m.position {
		p.releaseLatest()
	}
	p.holdRow(m)
	return nil
}

// holdRow makes the current row the latest.
func (p *pass) holdRow(m match) {
	message := ""
	if p.withErrors && !p.matcher.isColumn("error") { // a column is only passed on
		message = p.row.errorMessage()
	}
	switch {
	case m.repeated && p.failsRepeats:
		message = severalRows + ", " + useListRemedy
		p.buf = append(p.buf[:0], message...)
	case message != "":
		p.buf = append(p.buf[:0], message...)
		p.errors++
	case m.kind == byNumber:
		p.buf = p.row.appendWithout(p.buf[:0], numberKey) // the number means nothing outside the process
	default:
		p.buf = append(p.buf[:0], p.row.text...)
	}
	p.latest = rows.Entry{Record: m.position, Failed: message != "", Text: p.buf}
	switch {
	case m.kind == byOrder:
		p.takeLatest = p.ordered
	case m.doubtful:
		p.takeLatest = p.doubtful
		p.doubts++
	default:
		p.takeLatest = p.sure
	}
}

// releaseLatest passes the latest row on.
func (p *pass) releaseLatest() {
	if p.takeLatest != nil {
		p.takeLatest(p.latest)
	}
	p.takeLatest = nil
}

// releaseIfFinished releases the latest row if its record is known to be finished. A program that writes several rows
// for a record may write more. And a process that fails after its last row has failed at something: if no
// record were left, the next attempt would succeed without running.
func (p *pass) releaseIfFinished(how Ending) {
	switch {
	case how == Succeeded:
	case p.repeated > 0 && (p.failsRepeats || !p.latest.Failed):
		return
	case p.latest.Failed:
	case how != Interrupted && p.answersAll() && p.errors == 0:
		return
	}
	p.releaseLatest()
}

func (p *pass) answersAll() bool { return p.matcher.numAnswered == p.matcher.count }

// hasOneRowEach reports whether there are as many rows as records.
func (p *pass) hasOneRowEach() bool { return p.rows == p.matcher.count && p.answersAll() }

// refutesOrder reports whether the rows show that their order does not say which record they belong to.
func (p *pass) refutesOrder(how Ending) bool {
	return p.tooMany || p.byOrder > 0 && (p.repeated > 0 || p.matcher.reordered || how == Succeeded && !p.hasOneRowEach())
}

// describeUnreadable is the error of the records without a row, once a line was left out.
func (p *pass) describeUnreadable(origin string) string {
	message := "it has no row that can be read: " + origin + ": " + p.firstLeftOut
	if p.leftOut > 1 {
		message += " (and " + countOf(uint64(p.leftOut-1), "other line") + ")"
	}
	return message
}

// warnOfMatching returns nil if each row is kept with its record.
func (p *pass) warnOfMatching(origin string, how Ending) *volleyv1.Finding {
	var why string
	switch {
	case p.tooMany:
		why = "more rows than the " + countOf(p.matcher.count, "record")
	case p.refutesOrder(how) && (p.hasOneRowEach() || how != Succeeded && p.matcher.reordered):
		why = "the rows are in another order than the records"
	case p.refutesOrder(how):
		why = countOf(p.rows, "row") + " for " + countOf(p.matcher.count, "record")
	}
	switch {
	case why != "" && p.matcher.sawNarrowed:
		const remedy = `repeat fields that tell the records apart, or add "record": N`
		return finding.RowsNotMatched.NewWithRemedy(origin, origin+": "+why+", so those whose key fits several records are left out", remedy)
	case why != "":
		return finding.RowsNotMatched.New(origin, origin+": "+why+", so those that do not name their record are left out")
	case p.repeated > 0:
		return finding.RowLeftOut.New(origin, origin+": "+severalRows+"; only one can be kept, "+useListRemedy)
	}
	return nil
}

func countOf(n uint64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
