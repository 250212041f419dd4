// SPDX-License-Identifier: Apache-2.0

package folderlog

import (
	"cmp"
	"strings"
	"testing"
	"time"

	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

// parseLog reads events such as "1s:a/0 2s:a>b 3s:b> commit": a write, a renaming, a removal and a commit. "4s:-" removes
// the file of the last write.
func parseLog(text string, clock *checkpointv1.NodeClock) *checkpointv1.FolderLog {
	log := &checkpointv1.FolderLog{Clock: clock}
	for word := range strings.FieldsSeq(text) {
		when, what, _ := strings.Cut(word, ":")
		d, _ := time.ParseDuration(when)
		at := &checkpointv1.Moment{EarliestNs: int64(d), LatestNs: int64(d), Commit: uint64(len(log.Commits)), Changes: uint32(len(log.Changes))}
		switch from, to, isChange := strings.Cut(what, ">"); {
		case word == "commit":
			log.Commits = append(log.Commits, at.Commit+1)
		case what == "-":
			log.Versions[len(log.Versions)-1].Removed = at
		case isChange:
			log.Changes = append(log.Changes, &checkpointv1.FolderChange{Path: []byte(from), RenamedTo: []byte(to), At: at, HadFiles: true})
		default:
			log.Versions = append(log.Versions, &checkpointv1.FileVersion{Path: []byte(what), Written: at})
		}
	}
	return log
}

func describeRoutes(routes []Route) string {
	var ends []string
	for _, r := range routes {
		end := cmp.Or(r.Path, "gone")
		if r.Doubt != nil {
			end += "?"
		}
		ends = append(ends, end)
	}
	return strings.Join(ends, " ")
}

func TestOrderRules(t *testing.T) {
	here := &checkpointv1.NodeClock{BootId: "here"}
	behind := &checkpointv1.NodeClock{OffsetNs: int64(time.Minute)}
	for _, c := range []struct {
		name, tidier, writer string
		clock                *checkpointv1.NodeClock
		want                 string
	}{
		{"long before", "9s:a>", "1s:a/1", nil, "gone"},
		{"long after", "1s:a>", "9s:a/1", nil, "a/1"},
		{"a clock that is behind", "50s:a>", "1s:a/1", behind, "a/1"},
		{"one clock", "2ms:a>", "1ms:a/1", here, "gone"},
		{"a commit between", "commit 1ms:a>", "2ms:a/1 commit", nil, "gone"},
		{"a commit that not all have", "commit 1ms:a>", "2ms:a/1", nil, "a/1"},
		{"twins", "1ms:a/0 2ms:a>b 3ms:a/0 4ms:a>c", "8ms:a/1 9ms:a/1", nil, "b/1 c/1"},
		{"a renaming ends a save", "1s:a/x 1s:a>b 60s:a/x", "1.5s:a/1", nil, "b/1"},
		{"a renaming begins a save", "1s:a/x 60s:a>b 61s:a/x", "59.5s:a/1", nil, "a/1"},
		{"a slow writer", "1s:a/x 60s:a>b", "60s:a/1", nil, "b/1"},
		{"a slow tidier", "1s:a/x 60s:a>b", "1s:a/1 60s:a/1", nil, "b/1 a/1"},
		{"a tidier that saves elsewhere", "1s:x 1s:a>b", "1s:a/1", nil, "b/1"},
		{"a folder for scratch", "1s:a/x 1s:a>", "1s:a/1", nil, "gone"},
		{"a folder that is cleared for others", "1s:a/x 60s:a>", "60s:a/1", nil, "a/1"},
		{"no evidence for a removal", "1ms:a/x 2ms:a> 3ms:a/x", "2ms:a/1", nil, "a/1?"},
		{"no evidence for a renaming", "1ms:a/x 2ms:a>b 3ms:a/x", "2ms:a/1", nil, "b/1? a/1?"},
		{"later changes follow", "5s:b> 5s:a>b 5s:b>c/d 5s:c>e", "1s:a/1", nil, "e/d/1"},
		{"the whole directory", "5s:.>", "1s:a/1", nil, "gone"},
		{"the writer does the same", "9s:a>", "0s:a> 1s:a/1", nil, "a/1"},
		{"the writer did so only at its start", "0s:a> 9s:a>", "0s:a> 3s:a/1", nil, "gone"},
		{"the writer did so only this time", "0s:a> 59s:a>", "50s:a> 51s:a/1", nil, "a/1"},
		{"they take turns", "commit 9s:a>", "0s:a> 1s:a/1 commit", nil, "gone"},
		{"the writer has removed it first", "9s:a>b", "1s:a/1 2s:- 20s:a/1", nil, "a/1"},
		{"the writer has removed it later", "9s:a>b", "1s:a/1 19s:- 20s:a/1", nil, "b/1 a/1"},
		{"an older worker, cleared", "1s:a/0 9s:a> 9s:a/0", "", nil, "a/1"},
		{"an older worker, renamed", "1s:a/0 1s:a>b 9s:a/0 9s:a>c", "", nil, "c/1"},
	} {
		replay := NewReplay([]*checkpointv1.FolderLog{parseLog(c.tidier, here), parseLog(c.writer, c.clock)})
		if got := describeRoutes(replay.TracePath(1, "a/1", Written)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestFolderThatWasEmptyOnTheTidier(t *testing.T) {
	for tidier, want := range map[string]string{"9s:a1>": "a1/x", "5s:a2 9s:a1> 9s:-": "a1/x", "5s:a2 9s:a1>": "gone"} {
		log := parseLog(tidier, nil)
		log.Changes[0].HadFiles = false
		replay := NewReplay([]*checkpointv1.FolderLog{log, parseLog("1s:a1/x 5s:a2/x", nil)})
		if got := describeRoutes(replay.TracePath(1, "a1/x", Written)); got != want {
			t.Errorf("%s: got %q, want %q", tidier, got, want)
		}
	}
}
