// SPDX-License-Identifier: Apache-2.0

package failure

import (
	"slices"
	"strings"
	"unicode"

	"github.com/charmbracelet/x/ansi"

	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// TailBytes is how much of the end of each stream LastLine is meant for.
const TailBytes = 4096

const (
	// maxLineBytes bounds what is kept of a line.
	maxLineBytes = 400
	// maxMessageLines is how many lines may follow the first one of an exception as the rest of its message.
	maxMessageLines = 8
)

// lineRank says how much a line tells about a failure.
type lineRank int

const (
	rankNothing lineRank = iota // blank lines, rulers, progress bars
	rankAside                   // warnings, stack frames, and what programs print on their way out
	rankPlain
	rankError
)

// marks are texts by which a kind of line is known. One regular expression for them would take far
// longer, and thousands of tasks are read.
type marks struct{ atStart, anywhere []string }

func (m *marks) areIn(line string) bool {
	return slices.ContainsFunc(m.atStart, func(s string) bool { return strings.HasPrefix(line, s) }) ||
		slices.ContainsFunc(m.anywhere, func(s string) bool { return strings.Contains(line, s) })
}

var (
	barMarks   = marks{anywhere: []string{"%|", "██", "━━", "[====", "[####", "[>   ", "[>..."}}
	asideMarks = marks{
		atStart: []string{
			" ", "\t", "+ ", "++", "[W", "Traceback (", "wandb: ", "srun: ", "make: ", "make[",
			"goroutine ", "created by ", "exit status ", "note: ", "Node.js v", "Calls: ", "Execution halted",
		},
		anywhere: []string{"Warning", "WARN", "warning:"},
	}
	// errorMarks are for a line in lower case.
	errorMarks = marks{
		atStart: []string{"error"},
		anywhere: []string{
			"error:", "fatal", "failed", "cannot ", "can't ", "unable to ", "not found", "no such ",
			"denied", "killed", "aborted", "segmentation fault", "out of memory",
		},
	}
	exceptionMarks = marks{atStart: []string{"panic: ", "fatal error: ", "Error in ", "Exception in thread "}}

	// rankPrefix is what PyTorch puts before each line of a rank.
	rankPrefix = lazyregexp.New(`^\[rank\d+\]: ?`)
	// barTimes begins the brackets at the end of a tqdm bar.
	barTimes = lazyregexp.New(`^ \[\d+:\d\d[\d:<?]*, `)
	// goFrame is a function in the stack trace of a Go program.
	goFrame = lazyregexp.New(`^[\w./*()]+\(.*\)$`)
)

// LastLine returns the last line that says something in the output of a failed task, without colours, or
// "". It takes the first line of an exception for all of it, and the second too after a colon.
// stderr wins unless stdout tells more.
func LastLine(stdout, stderr []byte) string {
	line, rank := lastLineOf(stderr)
	if rank == rankError {
		return line
	}
	if other, otherRank := lastLineOf(stdout); otherRank > rank {
		return other
	}
	return line
}

func lastLineOf(output []byte) (best string, bestRank lineRank) {
	lines := strings.FieldsFunc(text.Valid(string(output)), func(r rune) bool { return r == '\n' || r == '\r' })
	plain := 0
	for i := range slices.Backward(lines) {
		line := cleanLine(lines[i])
		// A Python exception may have any name, but it follows the frames of its traceback.
		isException := startsException(line) || followsFrames(line, lines[:i])
		rank := rankOf(line)
		switch {
		case isException, rank == rankError && plain == 0:
			return withContinuation(line, lines[i+1:]), rankError
		case rank >= rankPlain:
			plain++
		}
		if rank = min(rank, rankPlain); rank > bestRank {
			best, bestRank = strings.TrimSpace(line), rank
		}
		if plain > maxMessageLines {
			break
		}
	}
	return best, bestRank
}

// withContinuation adds the next line to one that ends with a colon.
func withContinuation(line string, after []string) string {
	line = strings.TrimSpace(line)
	if !strings.HasSuffix(line, ":") {
		return line
	}
	for _, next := range after {
		if next = strings.TrimSpace(cleanLine(next)); rankOf(next) != rankNothing {
			return line + " " + next
		}
	}
	return line
}

// cleanLine removes colours, and what is before the program's own text: a rank, or a tqdm bar, which ends with
// its rate in brackets and no end of line.
func cleanLine(line string) string {
	if strings.Contains(line, "\x1b") {
		line = ansi.Strip(line)
	}
	line = strings.TrimRightFunc(line, unicode.IsSpace)
	line = line[len(rankPrefix.FindString(line)):]
	if at := strings.LastIndex(line, " ["); at >= 0 {
		if times, after, _ := strings.Cut(line[at:], "]"); barTimes.MatchString(times) {
			line = after
		}
	}
	return text.Clip(line, maxLineBytes)
}

// startsException reports whether a line is the first of an exception or a panic.
func startsException(line string) bool {
	name, _, _ := strings.Cut(line, ": ")
	isName := strings.HasSuffix(name, "Error") || strings.HasSuffix(name, "Exception")
	return isName && !strings.ContainsAny(name, " \t") || exceptionMarks.areIn(line)
}

// followsFrames reports whether a line is the first that is not indented after a frame of a Python traceback.
func followsFrames(line string, before []string) bool {
	if line == "" || line[0] == ' ' {
		return false
	}
	for _, earlier := range slices.Backward(before) {
		if earlier = cleanLine(earlier); !strings.HasPrefix(earlier, " ") {
			return false
		}
		if strings.HasPrefix(earlier, `  File "`) {
			return true
		}
	}
	return false
}

func rankOf(line string) lineRank {
	switch {
	case !strings.ContainsFunc(line, unicode.IsLetter), barMarks.areIn(line):
		return rankNothing
	case asideMarks.areIn(line), strings.HasSuffix(line, ")") && goFrame.MatchString(line):
		return rankAside
	case strings.Contains(line, "ERROR"), errorMarks.areIn(strings.ToLower(line)):
		return rankError
	}
	return rankPlain
}
