// SPDX-License-Identifier: Apache-2.0

package batchscript

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

const (
	// noIndex is what Slurm makes of %a outside of arrays.
	noIndex = 4294967294
	// maxPadding is the most digits to which Slurm fills a number.
	maxPadding = 10
)

var placeholder = lazyregexp.New(`%%|%\d*[AabJjNnstux]`)

// Task is one run of a script, or one rank of a step in it.
type Task struct {
	// JobID is the task's own, and ArrayJobID that of its whole array.
	JobID, ArrayJobID, Name, User, Node, SubmitDir, SubmitHost, Queue string
	// NodeFile is the path of a file with the name of a node for each rank.
	NodeFile string

	IsArray                                 bool
	Index, FirstIndex, LastIndex, IndexStep uint64

	// Step counts the calls of srun from 0. It is negative for the script itself.
	NodeIndex, Rank, Step int
}

// wholeJobID is the same for all tasks of a job.
func (t Task) wholeJobID() string {
	if t.IsArray {
		return cmp.Or(t.ArrayJobID, t.JobID)
	}
	return t.JobID
}

// DefaultOutput returns the pattern for the log of a script that names none.
func DefaultOutput(scheduler string, isArray bool) string {
	single, ofArray := defaultLogs(scheduler)
	if isArray {
		return ofArray
	}
	return single
}

func defaultLogs(scheduler string) (single, ofArray string) {
	switch scheduler {
	case pbs, gridEngine:
		return "%x.o%j", "%x.o%A.%a"
	case lsf: // it would send mail, and uses these names in a folder
		return "%j.out", "%A.%a.out"
	}
	return "slurm-%j.out", "slurm-%A_%a.out"
}

// ExpandPattern fills in the name of a log, as "filename pattern" in sbatch(1) describes. A backslash anywhere turns
// all placeholders off.
func ExpandPattern(pattern string, t Task) string {
	if strings.Contains(pattern, `\`) {
		return strings.NewReplacer(`\\`, `\`, `\`, "").Replace(pattern)
	}
	return placeholder.ReplaceAllStringFunc(pattern, func(match string) string {
		digits, letter := cutDigits(match[1:])
		width, _ := strconv.Atoi(digits) // 0 without digits, and the largest int for too many
		return t.expand(letter[0], min(width, maxPadding))
	})
}

func (t Task) expand(letter byte, width int) string {
	pad := func(number string) string { return strings.Repeat("0", max(width-len(number), 0)) + number }
	index := t.Index
	if !t.IsArray {
		index = noIndex
	}
	switch letter {
	case 'A':
		return pad(t.wholeJobID())
	case 'a':
		return pad(strconv.FormatUint(index, 10))
	case 'b':
		return pad(strconv.FormatUint(index%10, 10))
	case 'J':
		if t.Step < 0 {
			return pad(t.JobID)
		}
		return pad(t.JobID) + "." + strconv.Itoa(t.Step)
	case 'j':
		return pad(t.JobID)
	case 'N':
		short, _, _ := strings.Cut(t.Node, ".")
		return short
	case 'n':
		return pad(strconv.Itoa(t.NodeIndex))
	case 's':
		if t.Step < 0 {
			return "batch"
		}
		return pad(strconv.Itoa(t.Step))
	case 't':
		return pad(strconv.Itoa(t.Rank))
	case 'u':
		return t.User
	case 'x':
		return t.Name
	}
	return "%"
}
