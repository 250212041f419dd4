// SPDX-License-Identifier: Apache-2.0

package workdir

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// guestsPrefix, followed by the name of a working directory, is the name of a list of its guests.
const guestsPrefix = ".guests-"

// Guests records the attempts that run in the directory of an earlier task, as those of a warm program do, so that
// Find leads to it. They are lines of a file where their own directories would be: a link for each would cost
// short tasks an inode. The zero Guests has none. It belongs to one goroutine.
type Guests struct {
	dir   string          // in which they run
	file  *os.File        // the list of the last one
	lists map[string]bool // paths of all lists
}

// AddGuest records that an attempt of a job with size tasks runs in dir, which Make has returned for that job.
func (s *Slot) AddGuest(g *Guests, dir, job string, size, index uint64, attempt uint32) error {
	parent := s.parentOf(job, size, index)
	if path := parent + "/" + guestsPrefix + filepath.Base(dir); g.file == nil || g.file.Name() != path {
		if err := g.openList(path); err != nil {
			return err
		}
	}
	g.dir = dir
	_, err := g.file.WriteString(attemptName(index, attempt) + "\n")
	return err
}

func (g *Guests) openList(path string) (err error) {
	g.closeList()
	err = fs.ErrNotExist
	for n := 0; errors.Is(err, fs.ErrNotExist) && n < maxRaces; n++ { // other slots remove empty parents
		if err = mkdirAll(filepath.Dir(path)); err == nil {
			g.file, err = os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
		}
	}
	if err != nil {
		return fmt.Errorf("list of the tasks in a working directory: %w", err)
	}
	if g.lists == nil {
		g.lists = map[string]bool{}
	}
	g.lists[path] = true
	return nil
}

func (g *Guests) closeList() {
	if g.file != nil {
		_ = g.file.Close() // the writes have reported their errors
		g.file = nil
	}
}

// CloseGuests is called after Release of their directory. It removes the lists if no files were left there.
func (s *Slot) CloseGuests(g *Guests) {
	g.closeList()
	isSpare := s.spare.file != nil && s.spare.at == g.dir // it has only the project, and awaits the next task
	hasFiles := !isSpare && hasEntries(g.dir)
	if len(g.lists) == 0 || hasFiles {
		return
	}
	for path := range g.lists {
		_ = os.Remove(path) // a list that stays leads nowhere
		s.removeEmptyParent(filepath.Dir(path))
	}
}

// findHost returns the directory with files whose list in parent has the attempt of that name; empty: there is none.
func findHost(jobDir, parent, name string) string {
	entries, _ := os.ReadDir(parent) // none: there is no list
	for _, e := range entries {
		host, isList := strings.CutPrefix(e.Name(), guestsPrefix)
		if !isList {
			continue
		}
		list, _ := os.ReadFile(filepath.Join(parent, e.Name())) // it may just have been removed
		if !bytes.HasPrefix(list, []byte(name+"\n")) && !bytes.Contains(list, []byte("\n"+name+"\n")) {
			continue
		}
		dir := filepath.Join(jobDir, host)
		if parent != jobDir {
			digits, _, _ := strings.Cut(host, ".")
			index, _ := strconv.ParseUint(digits, 10, 64) // attemptName has written it
			dir = filepath.Join(jobDir, bucketName(index), host)
		}
		if hasEntries(dir) {
			return dir
		}
	}
	return ""
}
