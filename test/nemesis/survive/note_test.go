// SPDX-License-Identifier: Apache-2.0

package survive

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
)

// What a task notes.
const (
	began   = "began"   // with the step that it has found
	torn    = "torn"    // what it has found is nothing that was ever there
	stepped = "stepped" // a step is done, and its state written
	saved   = "saved"   // a checkpoint was acknowledged, with its number
	refused = "refused" // or was not
	told    = "told"    // to end, by SIGTERM
	ended   = "ended"   // all steps are done
)

// note is one line of a task, written in one piece.
type note struct {
	what         string
	job, node    string
	index, lease uint64
	at           clock.Moment
	step, number uint64
}

func (n note) line() string {
	return fmt.Sprintf("%s %s %s %d %d %d %d %d\n", n.what, n.job, n.node, n.index, n.lease, n.at, n.step, n.number)
}

func parseNote(line []byte) (n note, err error) {
	f := bytes.Fields(line)
	if len(f) != 8 {
		return n, fmt.Errorf("note %q", line)
	}
	n.what, n.job, n.node = string(f[0]), string(f[1]), string(f[2])
	var at uint64
	for i, v := range []*uint64{&n.index, &n.lease, &at, &n.step, &n.number} {
		if *v, err = strconv.ParseUint(string(f[3+i]), 10, 64); err != nil {
			return n, fmt.Errorf("note %q: %w", line, err)
		}
	}
	n.at = clock.Moment(at)
	return n, nil
}

// notebook reads what is added to a file of notes.
type notebook struct {
	path string
	at   int64
}

// more are the notes that have come since the last call.
func (b *notebook) more() ([]note, error) {
	f, err := os.Open(b.path)
	if os.IsNotExist(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.NewSectionReader(f, b.at, 1<<40))
	if err != nil {
		return nil, err
	}
	text = text[:bytes.LastIndexByte(text, '\n')+1]
	b.at += int64(len(text))
	var list []note
	for line := range bytes.Lines(text) {
		n, err := parseNote(line)
		if err != nil {
			return nil, err
		}
		list = append(list, n)
	}
	return list, nil
}

// since is a time in the words of a log.
func since(m clock.Moment) time.Duration { return clock.Since(m).Round(time.Millisecond) }
