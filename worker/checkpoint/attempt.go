// SPDX-License-Identifier: Apache-2.0

package checkpoint

import (
	"cmp"
	"fmt"
	"os"
	"slices"

	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

// Attempt is the attempt of a task that writes checkpoints.
type Attempt struct {
	// Lease is the fencing token: larger than that of every earlier attempt.
	Lease uint64
	Node  string
	Keep  Keep
	// From lists checkpoints of other tasks. A task's first attempt starts from the first that exists.
	From []Source
	// WorkDir is a parent directory that the task cannot replace; empty: the checkpoint directory
	// itself. Nothing outside of it is read, whatever links the task makes.
	WorkDir string
	// Chowned is set if the restored files get another owner before the task starts, which changes their
	// ctime once more.
	Chowned bool
	// KnownNumber is the number of the newest checkpoint of the task, as the coordinator knows it; 0:
	// unknown.
	KnownNumber uint64
	// LastQuietFile stores the directory's last quiet state, for the next worker process that continues
	// this attempt. Empty: it is not stored.
	LastQuietFile string
	// Outputs are saved and restored with each checkpoint; nil: the task has none.
	Outputs *Outputs
	// Excluded is what the checkpoints leave out of the directory; nil: nothing.
	Excluded *Exclusions
	// DirName replaces History.DirName, unless it is empty.
	DirName string
	// IsCompleteFile, if set, reports whether the format of a file shows that it is complete. A first save during which the
	// task was killed then counts only with such evidence, and the saves of earlier steps always do.
	IsCompleteFile func(root *os.Root, name string) bool
}

// checkBehind returns ErrBehind if the head lacks a checkpoint that the task is known to have made.
func (a *Attempt) checkBehind(h *checkpointv1.Head) error {
	has := lastCommit(h).GetNumber()
	switch {
	case has >= a.KnownNumber:
		return nil
	case has == 0:
		return fmt.Errorf("%w: it has none, and the task has made checkpoint %d", ErrBehind, a.KnownNumber)
	}
	return fmt.Errorf("%w: its newest is checkpoint %d, and the task has made %d", ErrBehind, has, a.KnownNumber)
}

// Source is a checkpoint of another task from which a new history may start.
type Source struct {
	History string
	// Number of the checkpoint. 0: the newest, if there is one.
	Number uint64
	// Required makes Open fail if the checkpoint does not exist.
	Required bool
	// IsFork says that the task does other work than the source, whose outputs are therefore not its own.
	IsFork bool
	// IsShared says that other tasks start from it too, so they cannot all have its History.DirName.
	IsShared bool
}

func (s Source) String() string {
	if s.Number > 0 {
		return fmt.Sprintf("checkpoint %d of %s", s.Number, s.History)
	}
	return "the checkpoint of " + s.History
}

// Keep is the retention policy of a history. A checkpoint stays if any rule keeps it; the newest always
// stays.
type Keep struct {
	// Last keeps the newest so many; 0 means 1.
	Last int
	// Best keeps the so many with the smallest Metric, or with Max the largest.
	Best   int
	Metric string
	Max    bool
	// Every keeps those whose number is a multiple of it.
	Every uint64
}

// apply returns the checkpoints that stay, and the manifests of the others.
func (k Keep) apply(commits []*checkpointv1.Commit) (keep []*checkpointv1.Commit, dropped []string) {
	stay := map[*checkpointv1.Commit]bool{}
	for _, c := range commits[max(0, len(commits)-max(k.Last, 1)):] {
		stay[c] = true
	}
	if k.Best > 0 {
		var rated []*checkpointv1.Commit
		for _, c := range commits {
			if v, ok := c.GetNote().GetMetrics()[k.Metric]; ok && v == v { // not NaN
				rated = append(rated, c)
			}
		}
		slices.SortStableFunc(rated, func(a, b *checkpointv1.Commit) int {
			n := cmp.Compare(a.GetNote().GetMetrics()[k.Metric], b.GetNote().GetMetrics()[k.Metric])
			if k.Max {
				return -n
			}
			return n
		})
		for _, c := range rated[:min(k.Best, len(rated))] {
			stay[c] = true
		}
	}
	for _, c := range commits {
		if stay[c] || c.GetPinned() || k.Every > 0 && c.GetNumber()%k.Every == 0 {
			keep = append(keep, c)
		} else {
			dropped = append(dropped, c.GetManifest())
		}
	}
	return keep, dropped
}
