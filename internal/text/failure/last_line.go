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

// TailBytes is how much of the end of each stream LastLine is meant for. The report of torchrun alone takes
// 5 KiB for eight ranks.
const TailBytes = 16 << 10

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
	rankConsequence // see consequenceMarks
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
			"goroutine ", "created by ", "exit status ", "note: ", "[volley] ", "Node.js v", "Calls: ", "Execution halted",
			"Set the environment variable HYDRA_FULL_ERROR", "full_key: ", "Config search path:", "Available options in ",
		},
		anywhere: []string{"Warning", "WARN", "warning:", " closing signal SIG", "] Killing subprocess "},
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
	// consequenceMarks are for errors that only say that another process has failed: those of torchrun, accelerate,
	// DeepSpeed, Lightning, conda and MPI, and of a rank that has lost its peer.
	consequenceMarks = marks{
		atStart: []string{"subprocess.CalledProcessError: ", "ERROR conda.cli.main_run", "mpirun detected ", "prterun detected "},
		anywhere: []string{
			".ChildFailedError:", ".SignalException: ", "failed (exitcode: ", "] exits with return code = ", "] Child process with PID ",
			"gloo/transport/", "NCCL communicator was aborted", "remote process exited",
		},
	}

	// logPrefix is the level, time, process and source line before a message of torchrun.
	logPrefix = lazyregexp.New(`^E\d{4} [\d:.]+ +\d+ \S+:\d+\] `)
	// rankPrefix is what PyTorch puts before each line of a rank.
	rankPrefix = lazyregexp.New(`^(\[default\d+\]:)?(\[rank\d+\]: ?)?`)
	// barTimes begins the brackets at the end of a tqdm bar.
	barTimes = lazyregexp.New(`^ \[\d+:\d\d[\d:<?]*, `)
	// goFrame is a function in the stack trace of a Go program.
	goFrame = lazyregexp.New(`^[\w./*()]+\(.*\)$`)
)

// LastLine returns the last line that says something in the output of a failed task, without colours, or
// "". It takes the first line of an exception for all of it, and the second too after a colon.
// The error of a launcher gives way to the first one of its processes. stderr wins unless stdout tells more.
func LastLine(stdout, stderr []byte) string {
	found := findErrors(splitLines(stderr))[0]
	if found.rank == rankError {
		return found.text
	}
	if other := findErrors(splitLines(stdout))[0]; other.rank > found.rank {
		return other.text
	}
	return found.text
}

// WithoutLauncherReport returns the output up to the error of a program, if that of its launcher follows, and else all of it.
func WithoutLauncherReport(output []byte) []byte {
	lines := splitLines(output)
	found := findErrors(lines)[0]
	if found.ownLines == 0 {
		return output
	}
	return []byte(strings.Join(lines[:found.ownLines], "\n"))
}

func splitLines(output []byte) []string {
	return strings.FieldsFunc(text.Valid(string(output)), func(r rune) bool { return r == '\n' || r == '\r' })
}

// reasonLine is the line of a stream that tells the most.
type reasonLine struct {
	text string
	rank lineRank
	// ownLines counts the lines up to its end, if a launcher's error follows; else it is 0.
	ownLines int
}

func findReason(lines []string) reasonLine {
	var best reasonLine
	plain := 0
	for i := range slices.Backward(lines) {
		line := cleanLine(lines[i])
		// A Python exception may have any name, but it follows the frames of its traceback.
		isException := startsException(line) || followsFrames(line, lines[:i])
		rank := rankOf(line)
		switch {
		case rank >= rankPlain && consequenceMarks.areIn(line):
			best, plain = reasonLine{text: withContinuation(line, lines[i+1:]), rank: rankConsequence}, 0
		case isException, rank == rankError && plain == 0:
			found := newErrorLine(lines, i)
			if best.rank != rankConsequence {
				found.ownLines = 0
			}
			return found
		case rank >= rankPlain:
			plain++
		}
		rank = min(rank, rankPlain)
		if rank > best.rank {
			best = reasonLine{text: strings.TrimSpace(line), rank: rank}
		}
		if plain > maxMessageLines {
			break
		}
	}
	return best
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
	line = line[len(logPrefix.FindString(line)):]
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
