// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"bytes"
	"os"
	"path"
	"time"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

var logNameRE = lazyregexp.New(`\.(jsonl|ndjson|log|wandb)$|(^|/)events\.out\.tfevents\.[^/]*$|(^|[/._-])(log|stdout|stderr|nohup)(\.(txt|out|csv))?$`)

// isNamedLikeLog reports whether programs only append to files of that name.
func isNamedLikeLog(name string) bool { return logNameRE.MatchString(name) }

// beginsWithLines reports whether a file is text of several lines, and no JSON, which is of use only as a whole.
func beginsWithLines(root *os.Root, name string) bool {
	start := readPart(root, name, 0, prefixBytes)
	return bytes.Count(start, []byte("\n")) > 2 && !bytes.Contains(start, []byte{0}) && path.Ext(name) != ".json"
}

// logGrowthTime is how long a file has to grow without a rest to count as a log.
const logGrowthTime = 2 * quietTime

// growingLogs finds the logs that are appended to all the time, whether or not they are closed after each line. With
// one of them, a directory would never be quiet. Its keys are the paths that were changing at the last scan.
type growingLogs map[string]*growth

type growth struct {
	// first is the file at the first of the scans that have found it changing, last at the latest.
	first, last file
	isLog       bool
}

// afterScan returns the state after files were listed at the time now, and marks the logs among them.
func (logs growingLogs) afterScan(root *os.Root, files []*file, now time.Time) growingLogs {
	next := growingLogs{}
	for _, f := range files {
		g := logs[f.path]
		if !f.mode.IsRegular() || now.Sub(time.Unix(0, f.stamp.modified)) >= quietTime && (g == nil || !g.isLog) {
			continue
		}
		if g == nil || g.last.stamp != f.stamp && (g.last.stamp.inode != f.stamp.inode || !isAppendedTo(root, &g.last, f)) {
			g = &growth{first: *f}
		}
		g.last, next[f.path] = *f, g
		g.last.edgeSum, _ = edgeChecksum(root, f.path, f.stamp.size) // an unreadable file starts over
		took := time.Duration(f.stamp.modified - g.first.stamp.modified)
		isSlow := float64(f.stamp.size-g.first.stamp.size) <= maxLogGrowth*took.Seconds()
		g.isLog = g.isLog || took > 0 && isNamedLikeLog(f.path) || took >= logGrowthTime && isSlow && beginsWithLines(root, f.path)
		next.markIfLog(f)
	}
	return next
}

func (logs growingLogs) markIfLog(f *file) {
	if g := logs[f.path]; g != nil && g.isLog && g.last.stamp.inode == f.stamp.inode && f.stamp.size >= g.last.stamp.size {
		f.isLog, f.saving = true, false
	}
}
