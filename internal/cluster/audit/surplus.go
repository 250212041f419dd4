// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

const (
	// MinKeepBytes is the lowest Options.KeepBytes.
	MinKeepBytes = 64 << 10
	// leastFiles is into how many files a bounded log is cut, so that a deletion takes only a small part.
	leastFiles = 8
	// replacingQuarters is how many quarters of the bound newer lines must fill before a file goes. It matters only for a
	// large file from before the bound, which would take the latest history with it.
	replacingQuarters = 3
	// trimMethod is that of the line which announces a deletion. Its object is the number of the last deleted line.
	trimMethod = "audit.trim"
)

// surplus is what must go of a log.
type surplus struct {
	files    []logFile // the oldest first
	lastLine uint64    // of these
	// slackBytes can be appended before another file must go.
	slackBytes int64
}

// findSurplus returns the oldest files that exceed keepBytes and that newer lines have replaced. It leaves out what only
// has the name of a file of the log.
func findSurplus(dir string, keepBytes int64) (s surplus, err error) {
	files, err := listFiles(dir)
	if err != nil {
		return surplus{}, err
	}
	var newer int64
	for n, f := range slices.Backward(files) {
		path := filepath.Join(dir, f.name)
		info, err := os.Lstat(path)
		if err != nil {
			return surplus{}, fmt.Errorf("measure the audit log: %w", err)
		}
		if !info.Mode().IsRegular() || !beginsWithLine(path, f.first) {
			continue
		}
		if slack := max(keepBytes-info.Size(), keepBytes/4*replacingQuarters) - newer; slack >= 0 {
			s.slackBytes = slack
		} else {
			s.files = append([]logFile{f}, s.files...)
			s.lastLine = max(s.lastLine, files[n+1].first-1)
		}
		newer += info.Size()
	}
	return s, nil
}

// beginsWithLine reports whether the file's first line is an entry with that number.
func beginsWithLine(path string, seq uint64) (ok bool) {
	_ = readLines(path, func(line []byte, _ bool) bool { // what cannot be read stays
		var e Entry
		ok = json.Unmarshal(line, &e) == nil && e.Seq == seq && len(e.Prev) == len(genesis)
		return false
	})
	return ok
}
