// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/batchscript"
)

// maxLineBytes is how much of a line without an end is held back.
const maxLineBytes = 64 << 10

// rankWriter writes one stream of a rank in whole lines, so that those of several ranks do not mix.
type rankWriter struct {
	to io.Writer
	// label precedes each line.
	label        string
	isUnbuffered bool

	pending  []byte
	isInLine bool
}

func (w *rankWriter) write(data []byte) error {
	w.pending = append(w.pending, data...)
	if w.isUnbuffered || len(w.pending) > maxLineBytes {
		return w.flush(len(w.pending))
	}
	return w.flush(bytes.LastIndexAny(w.pending, "\r\n") + 1) // a progress bar has no line ends
}

// finish writes the last line.
func (w *rankWriter) finish() error {
	if w.label != "" && len(w.pending) > 0 {
		w.pending = append(w.pending, '\n')
	}
	return w.flush(len(w.pending))
}

func (w *rankWriter) flush(count int) error {
	if count == 0 {
		return nil
	}
	var text []byte
	for line := range bytes.Lines(w.pending[:count]) {
		if !w.isInLine {
			text = append(text, w.label...)
		}
		text = append(text, line...)
		w.isInLine = line[len(line)-1] != '\n'
	}
	w.pending = append(w.pending[:0], w.pending[count:]...)
	_, err := w.to.Write(text)
	return err
}

// srunFiles opens the files that --output, --error and --input of srun name. They stay open until it exits.
type srunFiles struct {
	plan    *srunPlan
	folders folders
	// isRestart says that earlier attempts have written to the files.
	isRestart bool
	logs      map[string]*os.File // by path
}

// selectsRank returns false for "none", and for the number of another rank. isFile is true for a pattern.
func selectsRank(value string, rank int) (isSelected, isFile bool) {
	if number, err := strconv.Atoi(value); err == nil {
		return number == rank, false
	}
	isAll := value == "" || strings.EqualFold(value, "all")
	isNone := strings.EqualFold(value, "none")
	return !isNone, !isAll && !isNone
}

// openOutputs returns the writers for the standard output and error of a rank.
func (f *srunFiles) openOutputs(rank batchscript.Task) (writers [2]*rankWriter, err error) {
	request := &f.plan.request
	ranks := f.plan.countRanks()
	own := [2]*os.File{os.Stdout, os.Stderr}
	for i, value := range []string{request.Output, cmp.Or(request.Error, request.Output)} {
		w := &rankWriter{to: own[i], isUnbuffered: f.plan.options.HasAny("--unbuffered") || ranks == 1}
		if f.plan.options.HasAny("--label") {
			w.label = fmt.Sprintf("%*d: ", len(strconv.Itoa(ranks-1)), rank.Rank)
			w.isUnbuffered = f.plan.options.HasAny("--unbuffered")
		}
		isSelected, isFile := selectsRank(value, rank.Rank)
		if !isSelected {
			w.to = io.Discard
		}
		if isFile {
			w.to, err = f.openLog(f.locate(value, rank))
			if err != nil {
				return writers, err
			}
		}
		writers[i] = w
	}
	return writers, nil
}

func (f *srunFiles) locate(pattern string, rank batchscript.Task) string {
	return f.folders.resolve(batchscript.ExpandPattern(pattern, rank))
}

func (f *srunFiles) openLog(path string) (file *os.File, err error) {
	file = f.logs[path]
	if file != nil {
		return file, nil
	}
	appends := f.plan.request.OpenMode == "append" || (f.plan.request.OpenMode == "" && f.isRestart)
	file, err = openLogFile(path, appends)
	f.logs[path] = file
	return file, err
}

// isSameFile reports whether two writers lead to one place.
func isSameFile(a, b io.Writer) bool {
	fileA, isFileA := a.(*os.File)
	fileB, isFileB := b.(*os.File)
	if !isFileA || !isFileB {
		return false
	}
	infoA, errA := fileA.Stat()
	infoB, errB := fileB.Stat()
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// failure is the same end of several ranks on a node.
type failure struct {
	node   string
	status exitStatus
}

// describeFailure returns the line of Slurm's srun.
func describeFailure(f failure, ranks []int) string {
	slices.Sort(ranks)
	noun := "task"
	numbers := strconv.Itoa(ranks[0])
	if len(ranks) > 1 {
		names := make([]string, len(ranks))
		for i, rank := range ranks {
			names[i] = strconv.Itoa(rank)
		}
		noun = "tasks"
		numbers = strings.Trim(batchscript.CompressHostList(names), "[]")
	}
	end := fmt.Sprint("Exited with exit code ", f.status.Code)
	if f.status.Signal != 0 {
		name := f.status.Signal.String()
		end = strings.ToUpper(name[:1]) + name[1:]
	}
	return fmt.Sprintf("srun: error: %s: %s %s: %s", f.node, noun, numbers, end)
}
