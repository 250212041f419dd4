// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"github.com/volley-batch/volley/internal/job/nodefacts"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// factCase is something that a node of an earlier job had.
type factCase struct {
	nodes *nodeJudge
	job   *Job
	fact  *volleyv1.NodeFact
	// isSamePlace says that the new job asks for the same other machines. keepsSoftware is nodeJudge.keepsSoftware.
	isSamePlace, keepsSoftware bool
}

type factOutcome struct {
	holds bool
	// isGuess says that a probe would know better.
	isGuess bool
}

// factRules say whether the tasks of the new job would get the same.
var factRules = Rules[factCase, factOutcome]{
	// The setup of a pool loads modules and sets variables, so it must be one with which the new job would run.
	{"same-setup", func(c factCase) bool { return c.nodes.isPresentSetup(c.fact) }, factOutcome{holds: true}},
	// Any other setup may give tasks other programs.
	{"other-setup", func(c factCase) bool { return c.fact.GetKind() == nodefacts.Setup }, factOutcome{}},
	// The node was like its submitter, whose machine all other rules follow.
	{"node-was-like-submitter", func(c factCase) bool { return !c.fact.GetDiffers() }, factOutcome{holds: true}},
	// The submitter has by now what the node had.
	{"submitter-is-like-node", func(c factCase) bool { return nodefacts.HoldsOn(c.nodes.check.GetSubmitter(), c.fact, 0) }, factOutcome{holds: true}},
	// The job no longer names the path, or its tasks have made it.
	{"no-input-on-node", func(c factCase) bool { return c.nodes.isNoInput(c.fact) }, factOutcome{holds: true}},
	// A probe reaches one node. If its software is that of an earlier node, the others of the pool count as unchanged too.
	{"software-of-the-pool", func(c factCase) bool { return isSoftware(c.fact) && c.keepsSoftware }, factOutcome{holds: true}},
	// The probed node has it.
	{"probe-agrees", func(c factCase) bool {
		return c.isProbed() && nodefacts.HoldsOn(c.nodes.check.GetProbed(), c.fact, c.job.Created/1000)
	}, factOutcome{holds: true}},
	// The probed node has something else.
	{"probe-disagrees", factCase.isProbed, factOutcome{}},
	// Other machines need not have it.
	{"other-machines", func(c factCase) bool { return !c.isSamePlace }, factOutcome{isGuess: true}},
	// The user was told to renew a copy of data that differs from the submitter's.
	{"outdated-copy", func(c factCase) bool { return !c.job.IsLive && c.isCopyOfData() }, factOutcome{isGuess: true}},
	// Unless a probe follows, the same machines count as unchanged.
	{"same-machines", nil, factOutcome{holds: true, isGuess: true}},
}

func (c factCase) isProbed() bool { return len(c.nodes.check.GetProbed()) > 0 }

func (c factCase) isCopyOfData() bool {
	return !isSoftware(c.fact) && nodefacts.FindCounterpart(c.nodes.check.GetSubmitter(), c.fact).GetValue() != ""
}
