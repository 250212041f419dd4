// SPDX-License-Identifier: Apache-2.0

package detached

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
)

const (
	journalFormatFile = "coordinator/journal/FORMAT"
	// outdatedMark goes before the content of that file. It has a version that no program reads.
	outdatedMark = "volley journal 999\nnode \"on another host: see `volley recall --help`\"\n"
)

// markJournalOutdated makes the releases that know no pointer refuse a state directory. A recall would overwrite their jobs.
func markJournalOutdated(dir string) error {
	path := filepath.Join(dir, journalFormatFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		err = os.MkdirAll(filepath.Dir(path), 0o700)
	}
	if err != nil {
		return err
	}
	return atomicfile.Write(path, append([]byte(outdatedMark), text...), 0o600)
}

// unmarkJournal undoes markJournalOutdated, if there is a mark.
func unmarkJournal(dir string) error {
	path := filepath.Join(dir, journalFormatFile)
	text, err := os.ReadFile(path)
	original, isMarked := bytes.CutPrefix(text, []byte(outdatedMark))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case !isMarked:
		return err
	case len(original) == 0:
		return os.Remove(path)
	}
	return atomicfile.Write(path, original, 0o600)
}
