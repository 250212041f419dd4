// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"fmt"
	"slices"

	"github.com/volley-batch/volley/internal/job/nodefacts"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// nodeJudge compares what the nodes of earlier jobs had with what the tasks of a new job would get. A fact in which a node
// was like its submitter needs no look: all other rules follow the submitter's machine. Any other fact must hold on the
// new job's submitter, or on the node that was probed for it.
type nodeJudge struct {
	comparer *comparer
	check    *volleyv1.NodeCheck // of the new job
	// setup is that of the last job that was judged. An older job that has recorded none counts as having had it too.
	setup *volleyv1.NodeFact
}

func newNodeJudge(c *comparer) *nodeJudge {
	n := &nodeJudge{comparer: c}
	if len(c.now.Setups) > 0 {
		n.check, n.setup = c.now.Spec.GetProvenance().GetNodeCheck(), &volleyv1.NodeFact{Kind: nodefacts.Setup, Value: c.now.Setups[0]}
	}
	return n
}

// compareNodes must be called with each earlier job in turn, and after all other comparisons.
func (n *nodeJudge) compareNodes(j *Job, v *Verdict) {
	if n.check == nil {
		return
	}
	if !v.Same {
		v.NeedsProbe = ""
	}
	own, inherited := j.NodeFacts, j.inheritedFacts()
	switch {
	case len(own) == 0 && j.IsLive && len(j.Setups) > 0:
		own = []*volleyv1.NodeFact{{Kind: nodefacts.Setup, Value: j.Setups[0]}}
	case !j.HasResults && !j.IsLive && j.Spec.GetCheckpoint() == nil:
		v.NeedsProbe = ""
		return
	case len(own)+len(inherited) == 0:
		own = []*volleyv1.NodeFact{n.setup}
	}
	if setup := nodefacts.FindCounterpart(slices.Concat(own, inherited), n.setup); setup != nil {
		n.setup = &volleyv1.NodeFact{Kind: nodefacts.Setup, Value: setup.GetValue()}
	}
	if stale := n.findStaleFacts(j, inherited, v); len(stale) > 0 {
		v.OwnResultsOnly, v.NodeChange = true, describeNodeChange(j, stale[0])
	}
	stale := n.findStaleFacts(j, own, v)
	if len(stale) == 0 {
		return
	}
	v.NodeChange, v.StaleWorkers = describeNodeChange(j, stale[0]), workersOf(stale)
	if len(v.StaleWorkers) == len(workersOf(own)) || j.Spec.GetMultiNode() != nil {
		v.Same, v.StaleWorkers = false, nil
	}
}

func workersOf(facts []*volleyv1.NodeFact) map[uint32]bool {
	workers := map[uint32]bool{}
	for _, f := range facts {
		for _, w := range f.GetWorkers() {
			workers[w] = true
		}
	}
	return workers
}

// findStaleFacts returns those of a job's facts that do not hold for the new one, and adds the others to v.
func (n *nodeJudge) findStaleFacts(j *Job, facts []*volleyv1.NodeFact, v *Verdict) (stale []*volleyv1.NodeFact) {
	c := factCase{nodes: n, job: j, isSamePlace: n.check.GetRemote() && j.hasPlaceOf(n.comparer.now)}
	c.keepsSoftware = n.keepsSoftware(facts, c.isSamePlace)
	isWorthAProbe := v.Same && n.check.GetRemote() && slices.ContainsFunc(facts, n.isPresentSetup)
	for _, f := range facts {
		c.fact = f
		outcome := decide(n.comparer.now, factRules, c)
		if outcome.isGuess && isWorthAProbe {
			v.NeedsProbe = nodefacts.Describe(f)
		}
		if outcome.holds {
			v.validFacts = append(v.validFacts, f)
		} else {
			stale = append(stale, f)
		}
	}
	return stale
}

// keepsSoftware reports whether the software of all the nodes of a job counts as unchanged.
func (n *nodeJudge) keepsSoftware(facts []*volleyv1.NodeFact, isSamePlace bool) bool {
	if n.check.GetRemote() && len(nodefacts.ListInterpreters(facts)) == 0 {
		return true // no probe could ask for it
	}
	probed := n.check.GetProbed()
	return isSamePlace && len(probed) > 0 && hasKnownSoftware(facts, probed)
}

func (n *nodeJudge) isPresentSetup(f *volleyv1.NodeFact) bool {
	return f.GetKind() == nodefacts.Setup && slices.Contains(n.comparer.now.Setups, f.GetValue())
}

func isSoftware(f *volleyv1.NodeFact) bool {
	return f.GetKind() == nodefacts.Python || f.GetKind() == nodefacts.Module
}

// hasKnownSoftware reports whether a machine has Python and each module in one of the versions among the facts.
func hasKnownSoftware(facts, machine []*volleyv1.NodeFact) bool {
	agreeing := slices.DeleteFunc(slices.Clone(facts), func(f *volleyv1.NodeFact) bool { return !nodefacts.HoldsOn(machine, f, 0) })
	return !slices.ContainsFunc(facts, func(f *volleyv1.NodeFact) bool { return isSoftware(f) && nodefacts.FindCounterpart(agreeing, f) == nil })
}

// isNoInput reports whether a path is no longer named, or is one that tasks have made.
func (n *nodeJudge) isNoInput(f *volleyv1.NodeFact) bool {
	hasMade := func(j *Job) bool {
		return j.Created <= f.GetCreatedAt() && f.GetCreatedAt() <= j.Stopped && nodefacts.HoldsOn(j.NodeFacts, &volleyv1.NodeFact{Kind: nodefacts.Path, Name: f.GetName()}, 0)
	}
	return f.GetKind() == nodefacts.Path &&
		(nodefacts.FindCounterpart(n.check.GetSubmitter(), f) == nil || n.comparer.isLeftOut(f.GetName()) || slices.ContainsFunc(n.comparer.earlier, hasMade))
}

func describeNodeChange(j *Job, f *volleyv1.NodeFact) string {
	if f.GetKind() == nodefacts.Setup {
		return fmt.Sprintf("the setup changed since job %d", j.ID)
	}
	return fmt.Sprintf("%s had %s for job %d", nodefacts.NameNodes(f), nodefacts.Describe(f), j.ID)
}

// InheritNodeFacts returns NodeCheck.inherited for a new job, as InheritReads does for reads.
func InheritNodeFacts(earlier []*Job, verdicts []Verdict) (all []*volleyv1.NodeFact) {
	for i, v := range verdicts {
		if !v.Same || !earlier[i].HasResults {
			continue
		}
		for _, f := range v.validFacts {
			if f.GetKind() == nodefacts.Setup { // only admins may see its text
				f = &volleyv1.NodeFact{Kind: nodefacts.Setup, Value: f.GetValue(), Nodes: f.GetNodes()}
			}
			at, isKnown := slices.BinarySearchFunc(all, f, nodefacts.Compare)
			if !isKnown {
				all = slices.Insert(all, at, f)
			} else if f.GetDiffers() {
				all[at] = f
			}
		}
	}
	return all
}
