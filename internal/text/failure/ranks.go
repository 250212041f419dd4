// SPDX-License-Identifier: Apache-2.0

package failure

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxExitDelayMS is how long before the first exit a stopped rank may have printed an error, and still be taken for the
	// cause of an error that is no echo. It has probably survived an earlier one.
	maxExitDelayMS = 60_000
	// maxLaterErrors bounds Cause.LaterErrors.
	maxLaterErrors = 10

	stoppedAfterError = "stopped after its error"
)

// RankError is an error of one rank of an attempt, or after OrderRankErrors of several.
type RankError struct {
	// Line is empty if only End tells of the error.
	Line string
	// End is how the first rank has ended. Its Examples are all ranks.
	End *volleyv1.FailureGroup
	// AtMS is when it was printed or else when the rank ended, in Unix milliseconds by the clock of its node.
	AtMS int64
	// Stream has the line, which begins BytesFromEnd before its end; 0: not known.
	Stream       volleyv1.LogStream
	BytesFromEnd int
	// kinds has the Kind of each rank.
	kinds []string
	// varies says that other ranks have other numbers or paths in their lines.
	varies bool
}

// wasStopped is also true for a rank that has yet to end.
func (e *RankError) wasStopped() bool {
	return e.End.GetStatusReason() == "" || IsStoppedRank(e.End.GetStatusReason())
}

// Ending says how the first rank has ended.
func (e *RankError) Ending() string {
	if e.wasStopped() {
		return stoppedAfterError
	}
	return Kind(e.End)
}

// FirstRank is the rank that had the error first.
func (e *RankError) FirstRank() uint64 { return e.End.GetExamples()[0] }

func (e *RankError) describeWithRanks() string {
	var ranks []string
	for _, rank := range slices.Sorted(slices.Values(e.End.GetExamples())) {
		ranks = append(ranks, strconv.FormatUint(rank, 10))
	}
	noun := "rank "
	if len(ranks) > 1 {
		noun = "ranks "
	}
	text := noun + render.FirstNames(ranks) + ": " + cmp.Or(e.Line, e.Ending())
	if e.varies && !isEcho(e.Line) {
		text += " (or similar)"
	}
	return text
}

// FindRankErrors returns the errors of an attempt that has not succeeded, from the end of its output. A rank that runs a
// launcher may have several, and one that was only stopped has none.
func FindRankErrors(rank uint64, a *volleyv1.Attempt, stdout, stderr []byte) (errors []*RankError) {
	newError := func() *RankError {
		e := &RankError{AtMS: a.GetStartedAt() + a.GetDurationUs()/1000}
		if a.GetStatusReason() == "" {
			e.AtMS = math.MaxInt64
		}
		e.End = &volleyv1.FailureGroup{Count: 1, Examples: []uint64{rank}, ExitCode: a.ExitCode, Reason: a.GetReason(), StatusReason: a.GetStatusReason()}
		e.kinds = []string{Kind(e.End)}
		return e
	}
	lines, stream := findErrorsOfTask(stdout, stderr)
	output := stderr
	if stream == volleyv1.LogStream_LOG_STREAM_STDOUT {
		output = stdout
	}
	for _, line := range lines {
		e := newError()
		if line.rank <= rankPlain || (e.wasStopped() && stopMarks.areIn(line.text)) {
			continue
		}
		e.Line = line.text
		e.Stream = stream
		const searchedBytes = 60 // the text may be cut, or go on in a second line
		if at := bytes.LastIndex(output, []byte(line.text[:min(len(line.text), searchedBytes)])); at >= 0 {
			e.BytesFromEnd = len(output) - at
		}
		errors = append(errors, e)
	}
	if e := newError(); len(errors) == 0 && !e.wasStopped() {
		e.Line = LastLine(stdout, stderr)
		return []*RankError{e}
	}
	return errors
}

// OrderRankErrors merges the errors that differ only in numbers and paths, and puts the cause first. An echo follows
// other errors whatever the clocks say: a rank often closes its connections before it prints why.
func OrderRankErrors(errors []*RankError) (distinct []*RankError) {
	firstExit := int64(math.MaxInt64)
	for _, e := range errors {
		if !e.wasStopped() {
			firstExit = min(firstExit, e.AtMS)
		}
	}
	const (
		fatal           = 0
		perhapsSurvived = 1
		echo            = 2
	)
	weight := map[*RankError]int{}
	for _, e := range errors {
		looksFatal := startsException(e.Line) || strings.Contains(e.Line, "out of memory")
		switch {
		case isEcho(e.Line):
			weight[e] = echo
		case e.wasStopped() && (!looksFatal || e.AtMS < firstExit-maxExitDelayMS):
			weight[e] = perhapsSurvived
		default:
			weight[e] = fatal
		}
	}
	slices.SortStableFunc(errors, func(a, b *RankError) int { return cmp.Or(weight[a]-weight[b], cmp.Compare(a.AtMS, b.AtMS)) })
	byPattern := map[string]*RankError{}
	for _, e := range errors {
		_, pattern := SplitVarying(e.Line)
		if e.Stream == volleyv1.LogStream_LOG_STREAM_UNSPECIFIED { // the line is no error
			pattern += e.Ending()
		}
		switch first := byPattern[pattern]; {
		case first == nil:
			byPattern[pattern] = e
			distinct = append(distinct, e)
		case !slices.Contains(first.End.GetExamples(), e.FirstRank()):
			first.End.Count++
			first.varies = first.varies || e.Line != first.Line
			first.kinds = append(first.kinds, e.kinds...)
			first.End.Examples = append(first.End.Examples, e.FirstRank())
		}
	}
	return distinct
}

// SetRankErrors makes the first of the ordered errors that of a cause, unless Volley itself knows why the attempt has ended.
// job names the job or the point that has the ranks. AddOutput may follow.
func SetRankErrors(c *volleyv1.Cause, job string, errors []*RankError) {
	if len(errors) == 0 {
		return
	}
	if first := errors[0]; c.GetOutputUnread() {
		_, exited, _ := strings.Cut(c.GetExampleTask(), "#")
		c.Remedy = strings.Replace(c.GetRemedy(), "#"+exited+"`", fmt.Sprintf("#%d`", first.FirstRank()), 1)
		c.ExampleTask = fmt.Sprintf("%s#%d", job, first.FirstRank())
		firstExit := c.GetError()
		SetError(c, first.End)
		if first.wasStopped() {
			c.Error = first.Line
			c.Ending = "then another rank ended with " + firstExit
		} else if c.GetOutputUnread() && first.Stream != volleyv1.LogStream_LOG_STREAM_UNSPECIFIED {
			setErrorLine(c, first.Line)
		}
		errors = errors[1:]
	}
	c.LaterErrors = nil
	for _, e := range errors {
		isTold := e.Line == c.GetError() || why.Full(e.End.ExitCode, e.End.GetReason(), e.End.GetStatusReason()) == c.GetError()
		if !isTold || (c.GetOutputUnread() && e.Line != "") {
			c.LaterErrors = append(c.LaterErrors, e.describeWithRanks())
		}
	}
	if more := len(c.LaterErrors) - maxLaterErrors; more > 0 {
		c.LaterErrors = append(c.LaterErrors[:maxLaterErrors], fmt.Sprintf("%s: volley logs %s", render.Plural(more, "more error"), job))
	}
}

// rankRows returns a row for each error, and then those for the ranks that have none.
func rankRows(errors []*RankError, kinds []*volleyv1.FailureGroup) (rows []*Group) {
	shown := map[uint64]bool{}
	shownOfKind := map[string]uint64{}
	for _, e := range errors {
		parts, _ := SplitVarying(render.Clean(e.Line))
		rows = append(rows, &Group{Tasks: e.End, Kind: e.Ending(), parts: parts})
		for i, rank := range e.End.GetExamples() {
			if !shown[rank] {
				shownOfKind[e.kinds[i]]++
			}
			shown[rank] = true
		}
	}
	for _, g := range kinds {
		if n := shownOfKind[Kind(g)]; n < g.GetCount() {
			rest := proto.CloneOf(g)
			rest.Count -= n
			rest.Examples = slices.DeleteFunc(rest.Examples, func(rank uint64) bool { return shown[rank] })
			rows = append(rows, &Group{Tasks: rest, Kind: Kind(g)})
		}
	}
	return rows
}
