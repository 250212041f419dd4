// SPDX-License-Identifier: Apache-2.0

package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// restartTime outlasts the restart of a server's process.
	restartTime = 30 * time.Second
	// blockedTime outlasts the reboot of a machine, such as a queue's only node.
	blockedTime = 5 * time.Minute
	// maxTextBytes bounds Problem.text, in which workers have a part.
	maxTextBytes = 500
)

// A Rule finds the problems of one kind.
type Rule struct {
	Kind *finding.Kind
	// NotifyAfter is how long such a problem lasts before receivers are told.
	NotifyAfter time.Duration

	find finder
	// fill returns a placeholder of the kind's remedy, and what it stands for in a problem. It may be nil.
	fill func(f *Facts, subject string) (placeholder, value string)
}

// A finder returns the texts of problems by their subjects. An empty text is no problem.
type finder func(*Facts) map[string]string

// Rules returns all rules, the most severe first.
func Rules() []Rule {
	return []Rule{
		{Kind: finding.NoLeader, find: ofCluster(describeNoLeader)},
		{Kind: finding.NoMajority, find: ofCluster(describeNoMajority)},
		{Kind: finding.GPUFailed, find: findFailedGPUs, fill: fillUUID},
		{Kind: finding.NodeClosed, find: ofLiveNodes(describeFault)},
		{Kind: finding.NodeDiskFull, find: ofLiveNodes(describeFullNodeDisk)},
		{Kind: finding.CoordinatorDiskFull, find: ofCoordinators(describeFullCoordinatorDisk)},
		{Kind: finding.NodeStoreFailing, find: ofLiveNodes(describeNodeStore)},
		{Kind: finding.CoordinatorStoreFailing, find: ofCoordinators(describeCoordinatorStore)},
		{Kind: finding.AuditLogFailing, find: ofCoordinators(describeAuditLog)},
		{Kind: finding.CoordinatorCertificateExpired, NotifyAfter: restartTime, find: ofCoordinators(describeExpiredCoordinator)},
		{Kind: finding.ClockWrong, NotifyAfter: restartTime, find: ofCoordinators(describeClockOf(finding.ClockWrong))},
		{Kind: finding.CoordinatorLost, NotifyAfter: restartTime, find: ofCoordinators(describeLostCoordinator)},
		{Kind: finding.CoordinatorBehind, NotifyAfter: restartTime, find: ofCoordinators(describeLag)},
		{Kind: finding.CoordinatorDiskLow, find: ofCoordinators(describeLowCoordinatorDisk)},
		{Kind: finding.CoordinatorRenewalOverdue, NotifyAfter: restartTime, find: ofCoordinators(describeCoordinatorRenewal)},
		{Kind: finding.NodeRenewalOverdue, NotifyAfter: restartTime, find: ofLiveNodes(describeNodeRenewal)},
		{Kind: finding.AdminLoginExpiring, NotifyAfter: restartTime, find: ofCluster(describeLastAdmin)},
		{Kind: finding.AuthorityExpiring, find: ofCluster(describeAuthority)},
		{Kind: finding.ClockSkewed, NotifyAfter: restartTime, find: ofCoordinators(describeClockOf(finding.ClockSkewed))},
		{Kind: finding.NodeLost, find: findLostNodes},
		{Kind: finding.NodeLacksHomes, NotifyAfter: restartTime, find: ofLiveNodes(describeMissingHomes)},
		{Kind: finding.DrainStuck, find: ofLiveNodes(describeStuckDrain)},
		{Kind: finding.TransfersStalled, NotifyAfter: restartTime, find: ofLiveNodes(describeStalledTransfers)},
		{Kind: finding.QueueBlocked, NotifyAfter: blockedTime, find: findBlockedQueues, fill: fillBlockedJob},
		{Kind: finding.LimitExhausted, find: findExhaustedLimits, fill: fillName},
		{Kind: finding.PoolPaused, find: findPausedPools, fill: fillName},
		{Kind: finding.ReceiverFailing, NotifyAfter: blockedTime, find: findFailingReceivers},
		{Kind: finding.BareMajority, find: ofCluster(describeBareMajority)},
		{Kind: finding.TwoCoordinators, find: ofCluster(describeTwoCoordinators)},
		{Kind: finding.NoReadyNode, find: ofCluster(describeNoReadyNode)},
		{Kind: finding.NodeVersionDiffers, find: ofLiveNodes(describeNodeVersion)},
		{Kind: finding.NodeNameShared, find: findSharedNames},
		OpenStoreRule(),
	}
}

// FindProblems applies the rule. The problems are sorted by subject, and no two have the same.
func (r Rule) FindProblems(f *Facts) (problems []*volleyv1.Problem) {
	texts := r.find(f)
	for _, subject := range slices.Sorted(maps.Keys(texts)) {
		if texts[subject] != "" {
			line := text.Clip(render.Clean(texts[subject]), maxTextBytes)
			problems = append(problems, &volleyv1.Problem{Kind: r.Kind.Name, Severity: r.Kind.Severity, Subject: subject, Text: line, Remedy: r.remedyFor(f, subject)})
		}
	}
	return problems
}

// remedyFor has commands that can be copied.
func (r Rule) remedyFor(f *Facts, subject string) string {
	if r.fill == nil {
		return r.Kind.Remedy
	}
	placeholder, value := r.fill(f, subject)
	return strings.ReplaceAll(r.Kind.Remedy, placeholder, text.Clip(render.Clean(cmp.Or(value, placeholder)), maxTextBytes))
}

func fillName(_ *Facts, subject string) (placeholder, value string) { return "NAME", subject }

func fillBlockedJob(f *Facts, queue string) (placeholder, value string) {
	return "JOB", fmt.Sprint(f.BlockedQueues[queue])
}

// FindProblems applies all rules in their order.
func FindProblems(f *Facts) (problems []*volleyv1.Problem) {
	for _, rule := range Rules() {
		problems = append(problems, rule.FindProblems(f)...)
	}
	return problems
}

// DropInfos removes the problems that need nobody's attention, in place. They cause no message and no alert.
func DropInfos(problems []*volleyv1.Problem) []*volleyv1.Problem {
	return slices.DeleteFunc(problems, func(p *volleyv1.Problem) bool { return p.GetSeverity() == finding.Info })
}

func ofCluster(describe func(*Facts) string) finder {
	return func(f *Facts) map[string]string { return map[string]string{"": describe(f)} }
}
