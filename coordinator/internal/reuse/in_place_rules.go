// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/volley-batch/volley/internal/data/litter"
	"github.com/volley-batch/volley/internal/job/reads"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// inPlaceCase is a path that only the record of reads knows: what tasks have seen there, and its state now.
type inPlaceCase struct {
	*pair
	use   *volleyv1.PathUse
	state *volleyv1.PathState
}

type inPlaceOutcome int

const (
	inPlaceIsSame inPlaceOutcome = iota
	inPlaceIsInDoubt
	inPlaceNeedsProbe
	inPlaceIsOfOtherMachine
	inPlaceIsGone
	inPlaceIsChanged
)

// inPlaceRules judge such a path.
var inPlaceRules = Rules[inPlaceCase, inPlaceOutcome]{
	// It was other jobs that used it.
	{"not-used-in-place", func(c inPlaceCase) bool { return c.use.GetStamp() == 0 }, inPlaceIsSame},
	// Two tasks may well write different files of one size at the same instant.
	{"read-in-other-copy", inPlaceCase.isReadInOtherCopy, inPlaceIsChanged},
	// It has the size and the time that tasks have seen.
	{"same-stamp", func(c inPlaceCase) bool { return c.use.GetStamp() == c.state.GetStamp() }, inPlaceIsSame},
	// Only litter has come or gone in a listed folder, which gives the folder a new time.
	{"same-entries", inPlaceCase.hasSameEntries, inPlaceIsSame},
	// It is the job's own work.
	{"written-in-place", func(c inPlaceCase) bool { return c.isUsed(reads.Written) }, inPlaceIsSame},
	// Tasks have read too many files there to follow them, of which the user is warned.
	{"crowded-folder", func(c inPlaceCase) bool { return c.isUsed(reads.Crowded) }, inPlaceIsSame},
	// Other rules judge what a job names, with more to go by.
	{"named-in-place", inPlaceCase.isNamed, inPlaceIsSame},

	// The next five are for a path of which the nodes have their own version.

	// One of the jobs does not compare what nodes have.
	{"node-not-compared", func(c inPlaceCase) bool { return c.isOfNode() && !c.comparesNodes() }, inPlaceIsSame},
	// Libraries read their settings in hidden files, and look for many that do not exist.
	{"settings-of-node", func(c inPlaceCase) bool { return c.isOfNode() && c.mayBeSettings() }, inPlaceIsSame},
	// Only a node can tell whether its file has changed.
	{"node-must-look", func(c inPlaceCase) bool { return c.isOfNode() && c.awaitsProbe() }, inPlaceNeedsProbe},
	// The new job runs where the path is not what the tasks have read.
	{"read-on-other-machine", func(c inPlaceCase) bool { return c.isOfNode() && c.runsElsewhere() }, inPlaceIsOfOtherMachine},
	// The nodes of a pool differ from each other, and a probe has found no change since the job.
	{"unchanged-on-node", inPlaceCase.isOfNode, inPlaceIsSame},

	// A file manager or an editor has opened its own file.
	{"litter-opened-by-others", func(c inPlaceCase) bool { return c.isDoubtful() && litter.IsIn(c.state.GetPath()) }, inPlaceIsSame},
	// In a shared folder, the process that has opened it may have been an editor.
	{"opened-by-unknown-process", inPlaceCase.isDoubtful, inPlaceIsInDoubt},
	// Tasks would miss it now.
	{"removed-in-place", inPlaceCase.isGone, inPlaceIsGone},
	// Tasks would find something else.
	{"changed-in-place", nil, inPlaceIsChanged},
}

func (c inPlaceCase) isUsed(uses uint32) bool { return c.use.GetUses()&uses != 0 }

func (c inPlaceCase) isDoubtful() bool { return !c.isUsed(reads.Read | reads.Missed | reads.Listed) }

func (c inPlaceCase) isGone() bool { return c.state.GetStamp() == reads.NoFile }

func (c inPlaceCase) isReadInOtherCopy() bool {
	return c.isUsed(reads.Read|reads.Crowded) && meansOtherFile(c.state.GetPath(), c.job, c.now) && !c.isNamed()
}

func (c inPlaceCase) hasSameEntries() bool {
	return c.state.GetEntriesStamp() != 0 && c.state.GetEntriesStamp() == c.use.GetEntriesStamp()
}

func (c inPlaceCase) isNamed() bool {
	name := c.state.GetPath()
	return c.isJudgedElsewhere(name) || c.inputs.Find(name).Was != nil
}

// isOfNode reports whether the submitter's version differs from what tasks saw, although it is older than their job.
func (c inPlaceCase) isOfNode() bool {
	isRemote := c.now.Spec.GetProvenance().GetTracking().GetRemote() || c.job.Spec.GetProvenance().GetTracking().GetRemote()
	isRemovedFromProject := c.isGone() && !filepath.IsAbs(c.state.GetPath())
	return isRemote && c.state.GetChangedAt() <= c.job.Created && !isRemovedFromProject
}

func (c inPlaceCase) nodeCheck() *volleyv1.NodeCheck {
	return c.now.Spec.GetProvenance().GetNodeCheck()
}

func (c inPlaceCase) comparesNodes() bool {
	return c.nodeCheck() != nil && c.job.Spec.GetProvenance().GetNodeCheck().GetRemote()
}

func (c inPlaceCase) mayBeSettings() bool {
	return !c.isUsed(reads.Read|reads.Listed) || strings.Contains(c.state.GetPath(), "/.")
}

func (c inPlaceCase) awaitsProbe() bool {
	return c.nodeCheck().GetRemote() && len(c.nodeCheck().GetProbed()) == 0
}

func (c inPlaceCase) runsElsewhere() bool {
	return !c.nodeCheck().GetRemote() || (!c.job.hasPlaceOf(c.now) && c.use.GetStamp() != reads.Varies)
}

// compareUsedInPlace adds the changes of the paths that only the record knows.
func compareUsedInPlace(p *pair, v *Verdict) {
	j := p.job
	for _, state := range p.now.Spec.GetProvenance().GetTracking().GetStates() {
		name := state.GetPath()
		switch decide(p.now, inPlaceRules, inPlaceCase{p, reads.FindUse(p.record(), name), state}) {
		case inPlaceIsSame:
		case inPlaceIsInDoubt:
			v.Warnings = append(v.Warnings, warnOfPath(finding.InputInDoubt, name, fmt.Sprintf("was opened while job %d ran, and has changed", j.ID)))
		case inPlaceNeedsProbe:
			v.NeedsProbe = name
		case inPlaceIsOfOtherMachine:
			v.Changes = append(v.Changes, fmt.Sprintf("job %d has read %s on another machine", j.ID, name))
		case inPlaceIsGone:
			v.Changes = append(v.Changes, p.describe(name, "was removed"))
		case inPlaceIsChanged:
			change := p.describe(name, "changed")
			if j.wasRunning(state.GetChangedAt()) {
				change += describeOwnWriting(&volleyv1.WatchedPath{Path: name})
			}
			v.Changes = append(v.Changes, change)
		}
	}
}
