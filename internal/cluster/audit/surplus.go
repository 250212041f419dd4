// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
)

const (
	// MinKeepBytes is the lowest Options.KeepBytes.
	MinKeepBytes = 64 << 10
	// leastFiles is into how many files a bounded log is cut, so that a deletion takes only a small part.
	leastFiles = 8
	// trimMethod is that of the line which announces a deletion. Its object is the number of the last deleted line.
	trimMethod = "audit.trim"
)

// findSurplus returns the oldest files that must go so that the others, besides the newest, have at most keepBytes, and
// the number of their last line. It leaves out what only has the name of a file of the log.
func findSurplus(dir string, keepBytes int64) (surplus []logFile, lastLine uint64, err error) {
	files, err := listFiles(dir)
	if err != nil || len(files) == 0 {
		return nil, 0, err
	}
	var bytes int64
	for n := len(files) - 2; n >= 0; n-- {
		path := filepath.Join(dir, files[n].name)
		info, err := os.Lstat(path)
		if err != nil {
			return nil, 0, fmt.Errorf("measure the audit log: %w", err)
		}
		if !info.Mode().IsRegular() || !beginsWithLine(path, files[n].first) {
			continue
		}
		bytes += info.Size()
		if bytes > keepBytes {
			surplus = append([]logFile{files[n]}, surplus...)
			lastLine = max(lastLine, files[n+1].first-1)
		}
	}
	return surplus, lastLine, nil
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
