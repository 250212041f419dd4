// SPDX-License-Identifier: Apache-2.0

package taskreads

import (
	"bufio"
	"crypto/rand"
	"embed"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/reads"
	"github.com/volley-batch/volley/internal/sys/atomicfile"
)

//go:embed *.py
var hookFiles embed.FS

// The kinds of record that the hook writes.
const (
	recordRead       = "r" // a regular file was opened
	recordTested     = "t" // one was only looked at, as by os.stat
	recordFound      = "d" // something else was opened or looked at, such as a folder
	recordMissed     = "m"
	recordListed     = "l"
	recordSearched   = "s" // the import system has listed a folder
	recordWritten    = "w"
	recordReplaced   = "o" // a file was truncated, or another renamed to it
	recordRepeated   = "O" // and once more
	recordReread     = "R" // one that the process had missed or replaced was opened
	recordFetched    = "f" // a connection was opened, or a file copied
	recordUpdated    = "a" // one was opened for writing with its content, as to append
	recordUnasked    = "u" // the next miss of this path is not the program's own question
	recordModule     = "i"
	recordExecuted   = "c" // the code of a file was run, as a script or a module
	recordAtStart    = "b" // a module that Python has loaded before the program began
	recordGPULibrary = "g" // the folder of one that was imported
	recordPlugins    = "e" // entry points were read
	recordPython     = "y" // see nodefacts.Recorder.AddPython
	recordStarted    = "p" // a program of this name has loaded the hook
	recordLinked     = "k" // a link to the original was made in the copy
	recordOneNode    = "n" // torchrun has ignored the other nodes of its job
	recordForeign    = "x" // one that will not was started; without a name: the hook has missed something
)

const (
	logHeader = "volley reads\x00"
	logSuffix = ".reads"
	// maxLogBytes bounds what is read of a log at a time.
	maxLogBytes = 64 << 20
)

// installHook writes the hook into dir, for tasks of all users, and removes the logs of an earlier worker.
func installHook(dir string) error {
	err := errors.Join(os.MkdirAll(dir, 0o755), os.Chmod(dir, 0o755))
	entries, _ := hookFiles.ReadDir(".") // they are in the program
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		want, _ := hookFiles.ReadFile(e.Name())
		have, _ := os.ReadFile(path)
		if string(have) != string(want) { // else Python's compiled copy stays valid
			err = errors.Join(err, atomicfile.WriteNoSync(path, want, 0o644), os.Chmod(path, 0o644))
		}
	}
	beside, _ := os.ReadDir(filepath.Dir(dir))
	for _, e := range beside {
		if strings.HasSuffix(e.Name(), logSuffix) {
			_ = os.Remove(filepath.Join(filepath.Dir(dir), e.Name()))
		}
	}
	return err
}

// hookLog is the file to which the Python processes of one slot append.
type hookLog struct {
	file   *os.File
	offset int64 // of the first record that was not read
}

type hookRecord struct {
	kind, name string
	stamp      uint64
	size       int64
	modified   int64 // in Unix nanoseconds
}

// createHookLog makes a log that a task of any user can write if it knows the name. Tasks must not be able to list dir.
func createHookLog(dir string) (*hookLog, error) {
	f, err := os.OpenFile(filepath.Join(dir, rand.Text()+logSuffix), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	_ = f.Chmod(0o622) // a log that stays empty is a gap
	return &hookLog{file: f}, nil
}

// reset empties the log. If that fails, readRecords finds no header.
func (l *hookLog) reset() {
	l.offset = int64(len(logHeader))
	_, _ = l.file.WriteAt([]byte(logHeader), 0)
	_ = l.file.Truncate(l.offset)
}

// readRecords visits the whole records that are new, and reports whether none was lost or damaged.
func (l *hookLog) readRecords(visit func(hookRecord)) bool {
	var header [len(logHeader)]byte
	if _, err := l.file.ReadAt(header[:], 0); err != nil || string(header[:]) != logHeader {
		return false
	}
	r, limit := bufio.NewReader(io.NewSectionReader(l.file, l.offset, maxLogBytes)), l.offset+maxLogBytes
	for {
		line, err := r.ReadString(0)
		if err != nil {
			return errors.Is(err, io.EOF) && l.offset+int64(len(line)) < limit
		}
		l.offset += int64(len(line))
		fields := strings.SplitN(line[:len(line)-1], " ", 4)
		if len(fields) < 4 {
			return false
		}
		size, _ := strconv.ParseInt(fields[1], 10, 64) // a wrong stamp counts as a change
		modified, _ := strconv.ParseInt(fields[2], 10, 64)
		visit(hookRecord{kind: fields[0], name: fields[3], stamp: reads.StampOf(size, modified), size: size, modified: modified})
	}
}

func (l *hookLog) remove() {
	_ = l.file.Close()
	_ = os.Remove(l.file.Name())
}
