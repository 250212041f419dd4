// SPDX-License-Identifier: Apache-2.0

package folderlog

import (
	"cmp"
	"io/fs"
	"math"
	"path"
	"slices"
	"time"

	checkpointv1 "github.com/volley-batch/volley/proto/volley/checkpoint/v1"
)

const (
	// clockMargin is added to the measured errors of two clocks. A clock may also drift by one part in driftRatio.
	clockMargin = time.Second
	driftRatio  = 10_000
	// A pause lies between two saves if it is pauseRatio times as long as one within a save.
	pauseRatio = 4
	never      = time.Duration(math.MaxInt64)
)

// order says whether a version was written before or after a change.
type order int

const (
	before order = iota - 1
	undecided
	after
)

// race is a version of one node, the writer, and a change of its folder by another, the tidier.
type race struct {
	writer, tidier *nodeLog
	version        *checkpointv1.FileVersion
	// earlier is the version of the same path before it; nil: there is none.
	earlier *checkpointv1.FileVersion
	change  *checkpointv1.FolderChange
}

// orderRules are asked in turn, until one decides.
var orderRules = []func(*race) order{
	(*race).orderWithoutLog, (*race).orderByProof, (*race).orderByTwin, (*race).orderByPauses,
}

func (r *race) decideOrder() order {
	for _, rule := range orderRules {
		if o := rule(r); o != undecided {
			return o
		}
	}
	return undecided
}

// orderWithoutLog: the file of an older worker, which keeps no log, belongs to the tidier's last save in that folder.
func (r *race) orderWithoutLog() order {
	if r.version.GetWritten() != nil {
		return undecided
	}
	for folder := range pathAndParents(string(r.change.GetPath())) {
		switch last, next := r.tidier.findWritesAround(r.change, folder); {
		case next != nil:
			return after
		case last != nil:
			return before
		}
	}
	return before
}

// orderByProof: more time lies between them than the clocks can be wrong, or a commit does.
func (r *race) orderByProof() order { return r.proveOrder(r.version.GetWritten()) }

// proveOrder is orderByProof for any moment of the writer.
func (r *race) proveOrder(m *checkpointv1.Moment) order {
	shift, slack := r.compareClocks()
	switch at := r.change.GetAt(); {
	case time.Duration(at.GetEarliestNs()-m.GetLatestNs())-shift > slack:
		return before
	case time.Duration(m.GetEarliestNs()-at.GetLatestNs())+shift > slack:
		return after
	default:
		return order(cmp.Compare(r.writer.periodOf(m), r.tidier.periodOf(at)))
	}
}

// compareClocks returns what turns a time of the writer into one of the tidier, and by how much that may be wrong.
func (r *race) compareClocks() (shift, slack time.Duration) {
	writer := r.writer.GetClock()
	tidier := r.tidier.GetClock()
	if writer.GetBootId() != "" && writer.GetBootId() == tidier.GetBootId() {
		return 0, 0
	}
	drift := time.Duration(tidier.GetMeasuredNs()-r.change.GetAt().GetLatestNs()).Abs() / driftRatio
	return time.Duration(writer.GetOffsetNs() - tidier.GetOffsetNs()), time.Duration(writer.GetErrorNs()+tidier.GetErrorNs()) + drift + clockMargin
}

// orderByTwin: both nodes have written equally many files of this kind, so the n-th of each belong to one save.
func (r *race) orderByTwin() order {
	kind := r.writer.kindOf(r.version)
	twins := r.tidier.writesOfKind[kind]
	switch {
	case r.version.GetIncidental(), len(twins) != len(r.writer.writesOfKind[kind]):
		return undecided
	case isWrittenAfter(twins[r.writer.numberInKind[r.version]], r.change):
		return after
	}
	return before
}

// orderByPauses: the tidier has saved into the folder on one side of the change, and has paused on the other.
func (r *race) orderByPauses() order {
	last, next := r.tidier.findWritesAround(r.change, string(r.change.GetPath()))
	if last == nil && next == nil {
		if isRemoval(r.change) {
			return after // it has made room for the others
		}
		last, next = r.tidier.findWritesAround(r.change, ".")
	}
	_, slack := r.compareClocks()
	at := r.change.GetAt()
	blur := slack + time.Duration(at.GetLatestNs()-at.GetEarliestNs())
	pauseBefore := timeBetween(last, at)
	pauseAfter := timeBetween(at, next)
	switch {
	case pauseBefore/pauseRatio > max(pauseAfter, blur):
		return after
	case pauseAfter/pauseRatio <= max(pauseBefore, blur):
		return undecided
	case r.isSaveAhead(last):
		return after
	case isRemoval(r.change) && pauseBefore > blur: // nobody waits for a file in order to remove it
		return after
	}
	return before
}

// isSaveAhead reports whether the earlier version is the writer's part of the save that the tidier has made at last.
func (r *race) isSaveAhead(last *checkpointv1.Moment) bool {
	if r.earlier == nil || r.writer.periodOf(r.earlier.GetWritten()) != r.tidier.periodOf(last) {
		return false
	}
	shift, slack := r.compareClocks()
	toEarlier := (timeBetween(last, r.earlier.GetWritten()) + shift).Abs()
	toVersion := (timeBetween(last, r.version.GetWritten()) + shift).Abs()
	return toVersion/pauseRatio > max(toEarlier, slack)
}

// wasRemovedFirst reports whether the writer itself had removed the version before the change. Without a proof, that holds for a
// temporary file: its path is gone now, and not because the writer has cleaned up the whole folder.
func (r *race) wasRemovedFirst(presence Presence) bool {
	if r.version.GetRemoved() == nil {
		return false
	}
	if o := r.proveOrder(r.version.GetRemoved()); o != undecided {
		return o == before
	}
	wentWithFolder := slices.ContainsFunc(r.writer.changesOf[string(r.change.GetPath())], func(c *checkpointv1.FolderChange) bool {
		return isRemoval(c) && c.GetAt().GetEarliestNs() == r.version.GetRemoved().GetEarliestNs()
	})
	return presence == Absent && !wentWithFolder
}

// mayBeRmdir reports whether the tidier may have removed a folder only because it was empty on its node. That is not so if it
// has kept the folder with the writer's newest file of this kind.
func (r *race) mayBeRmdir() bool {
	if !isRemoval(r.change) || r.change.GetHadFiles() || fs.FileMode(r.version.GetMode()).IsDir() {
		return false
	}
	newest := r.writer.newestOfKind[r.writer.kindOf(r.version).name]
	folders := r.tidier.versionsOf[path.Dir(string(newest.GetPath()))]
	return len(folders) == 0 || folders[len(folders)-1].GetRemoved() != nil
}

func timeBetween(from, to *checkpointv1.Moment) time.Duration {
	if from == nil || to == nil {
		return never
	}
	return time.Duration(to.GetLatestNs() - from.GetLatestNs())
}
