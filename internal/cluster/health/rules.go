// SPDX-License-Identifier: Apache-2.0

package health

import (
	"maps"
	"slices"
	"time"

	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// The values of Problem.severity.
const (
	Critical = "critical"
	Warning  = "warning"
	// Info is for what may be intended or pass by itself. It causes no message and no alert.
	Info = "info"
)

// The values of Problem.kind. Users' alerts and scripts depend on them.
const (
	NoLeader                      = "no-leader"
	NoMajority                    = "no-majority"
	GPUFailed                     = "gpu-failed"
	NodeDiskFull                  = "node-disk-full"
	CoordinatorDiskFull           = "coordinator-disk-full"
	NodeStoreFailing              = "node-store-failing"
	CoordinatorStoreFailing       = "coordinator-store-failing"
	AuditLogFailing               = "audit-log-failing"
	CoordinatorCertificateExpired = "coordinator-certificate-expired"
	ClockWrong                    = "clock-wrong"
	CoordinatorLost               = "coordinator-lost"
	CoordinatorBehind             = "coordinator-behind"
	CoordinatorDiskLow            = "coordinator-disk-low"
	CoordinatorRenewalOverdue     = "coordinator-renewal-overdue"
	NodeRenewalOverdue            = "node-renewal-overdue"
	AdminLoginExpiring            = "admin-login-expiring"
	AuthorityExpiring             = "authority-expiring"
	ClockSkewed                   = "clock-skewed"
	NodeLost                      = "node-lost"
	DrainStuck                    = "drain-stuck"
	TransfersStalled              = "transfers-stalled"
	QueueBlocked                  = "queue-blocked"
	LimitExhausted                = "limit-exhausted"
	PoolPaused                    = "pool-paused"
	ReceiverFailing               = "receiver-failing"
	BareMajority                  = "bare-majority"
	TwoCoordinators               = "two-coordinators"
	SeveralLeaders                = "several-leaders"
	NoReadyNode                   = "no-ready-node"
	NodeDisconnected              = "node-disconnected"
	SpotNodeLost                  = "spot-node-lost"
	NodeVersionDiffers            = "node-version-differs"
	NodeWithoutImages             = "node-without-images"
	NodeNameShared                = "node-name-shared"
	StoreOpen                     = "store-open"
)

// Remedies that several rules have, or that the doctor also gives for its own machine.
const (
	ClockRemedy    = "run chrony or systemd-timesyncd on both machines"
	NoImagesRemedy = "no action needed unless jobs have an `image`"
	storeRemedy    = "check the store's mount or network, its free space, and the credentials on that machine"
	renewalRemedy  = "check its log: renewal needs a leader"
	lostNodeRemedy = "check these machines; `volley node rm` removes them"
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
	Kind, Severity string
	// NotifyAfter is how long such a problem lasts before receivers are told.
	NotifyAfter time.Duration

	find   finder
	remedy string
}

// A finder returns the texts of problems by their subjects. An empty text is no problem.
type finder func(*Facts) map[string]string

// Rules returns all rules, the most severe first.
func Rules() []Rule {
	return []Rule{
		{
			Kind: NoLeader, Severity: Critical, find: ofCluster(describeNoLeader),
			remedy: "check the logs of the coordinators: a majority of them must reach each other",
		},
		{
			Kind: NoMajority, Severity: Critical, find: ofCluster(describeNoMajority),
			remedy: "start the others",
		},
		{
			Kind: GPUFailed, Severity: Critical, find: findFailedGPUs,
			remedy: "repair it, restart its worker and run `volley gpu uncordon UUID`; until then, `volley gpu cordon UUID` takes it off this list",
		},
		{
			Kind: NodeDiskFull, Severity: Critical, find: ofLiveNodes(describeFullNodeDisk),
			remedy: "free some space there (`volley du` shows which jobs hold it, `volley rm` deletes them); it then takes work again",
		},
		{
			Kind: CoordinatorDiskFull, Severity: Critical, find: ofCoordinators(describeFullCoordinatorDisk),
			remedy: "free some space there (`volley rm` deletes jobs that have ended)",
		},
		{
			Kind: NodeStoreFailing, Severity: Critical, find: ofLiveNodes(describeNodeStore),
			remedy: storeRemedy,
		},
		{
			Kind: CoordinatorStoreFailing, Severity: Critical, find: ofCoordinators(describeCoordinatorStore),
			remedy: storeRemedy + "; under systemd, a directory must be in the unit's ReadWritePaths=",
		},
		{
			Kind: AuditLogFailing, Severity: Critical, find: ofCoordinators(describeAuditLog),
			remedy: "fix the disk of its data directory: it recovers once the log can be written",
		},
		{
			Kind: CoordinatorCertificateExpired, Severity: Critical, NotifyAfter: restartTime, find: ofCoordinators(describeExpiredCoordinator),
			remedy: renewalRemedy,
		},
		{
			Kind: ClockWrong, Severity: Critical, NotifyAfter: restartTime, find: ofCoordinators(describeClockOf(ClockWrong)),
			remedy: ClockRemedy,
		},
		{
			Kind: CoordinatorLost, Severity: Warning, NotifyAfter: restartTime, find: ofCoordinators(describeLostCoordinator),
			remedy: "start it; if it is gone for good, remove it with `volley coordinator leave`",
		},
		{
			Kind: CoordinatorBehind, Severity: Warning, NotifyAfter: restartTime, find: ofCoordinators(describeLag),
			remedy: "check its disk (`volley doctor --data` there) and the network to it",
		},
		{
			Kind: CoordinatorDiskLow, Severity: Warning, find: ofCoordinators(describeLowCoordinatorDisk),
			remedy: "free some space before it runs out",
		},
		{
			Kind: CoordinatorRenewalOverdue, Severity: Warning, NotifyAfter: restartTime, find: ofCoordinators(describeCoordinatorRenewal),
			remedy: renewalRemedy,
		},
		{
			Kind: NodeRenewalOverdue, Severity: Warning, NotifyAfter: restartTime, find: ofLiveNodes(describeNodeRenewal),
			remedy: "check its worker's log, its clock, and that its data directory can be written",
		},
		{
			Kind: AdminLoginExpiring, Severity: Warning, NotifyAfter: restartTime, find: ofCluster(describeLastAdmin),
			remedy: "run any command as an admin, which renews the login; once it has expired, `volley coordinator admin-token --data DIR` on a coordinator makes a token for `volley login`",
		},
		{
			Kind: AuthorityExpiring, Severity: Warning, find: ofCluster(describeAuthority),
			remedy: "the authority cannot be replaced: move to a new cluster, made with `volley coordinator init`",
		},
		{
			Kind: ClockSkewed, Severity: Warning, NotifyAfter: restartTime, find: ofCoordinators(describeClockOf(ClockSkewed)),
			remedy: ClockRemedy,
		},
		{
			Kind: NodeLost, Severity: Warning, find: findLostNodes(false),
			remedy: lostNodeRemedy,
		},
		{
			Kind: DrainStuck, Severity: Warning, find: ofLiveNodes(describeStuckDrain),
			remedy: "check those tasks: their grace period may be long, or the node hangs",
		},
		{
			Kind: TransfersStalled, Severity: Warning, NotifyAfter: restartTime, find: ofLiveNodes(describeStalledTransfers),
			remedy: "check the store, the coordinators' disks and the network; `volley why JOB` and the worker's log have the error",
		},
		{
			Kind: QueueBlocked, Severity: Warning, NotifyAfter: blockedTime, find: findBlockedQueues,
			remedy: "`volley why JOB` says what it lacks: add such a node, or cancel the job",
		},
		{
			Kind: LimitExhausted, Severity: Warning, find: findExhaustedLimits,
			remedy: "`volley limit show NAME` has the details, and `volley limit set NAME` can allow more",
		},
		{
			Kind: PoolPaused, Severity: Warning, find: findPausedPools,
			remedy: "`volley pool show NAME` has the error; mend its cause, and run `volley pool resume NAME`",
		},
		{
			Kind: ReceiverFailing, Severity: Warning, NotifyAfter: blockedTime, find: findFailingReceivers,
			remedy: "`volley notify ls` has the error",
		},
		{
			Kind: BareMajority, Severity: Info, find: ofCluster(describeBareMajority),
			remedy: "restart the ones that are down: one more failure stops the cluster",
		},
		{
			Kind: TwoCoordinators, Severity: Info, find: ofCluster(describeTwoCoordinators),
			remedy: "run one or three coordinators",
		},
		{
			Kind: SeveralLeaders, Severity: Info, find: ofCluster(describeSeveralLeaders),
			remedy: "run doctor again: two leaders last only for a moment",
		},
		{
			Kind: NoReadyNode, Severity: Info, find: ofCluster(describeNoReadyNode),
			remedy: "start workers with `volley worker`, or resume drained ones with `volley node resume`",
		},
		{
			Kind: NodeDisconnected, Severity: Info, find: ofLiveNodes(describeDisconnection),
			remedy: "check their workers' logs and the network; they are lost when their lease expires",
		},
		{
			Kind: SpotNodeLost, Severity: Info, find: findLostNodes(true),
			remedy: lostNodeRemedy,
		},
		{
			Kind: NodeVersionDiffers, Severity: Info, find: ofLiveNodes(describeNodeVersion),
			remedy: "upgrade them one at a time: drain, stop, start, resume",
		},
		{
			Kind: NodeWithoutImages, Severity: Info, find: ofLiveNodes(describeImageRefusal),
			remedy: NoImagesRemedy,
		},
		{
			Kind: NodeNameShared, Severity: Info, find: findSharedNames,
			remedy: "give them unique names with --name",
		},
		OpenStoreRule(),
	}
}

// FindProblems applies the rule. The problems are sorted by subject, and no two have the same.
func (r Rule) FindProblems(f *Facts) (problems []*volleyv1.Problem) {
	texts := r.find(f)
	for _, subject := range slices.Sorted(maps.Keys(texts)) {
		if texts[subject] != "" {
			line := text.Clip(render.Clean(texts[subject]), maxTextBytes)
			problems = append(problems, &volleyv1.Problem{Kind: r.Kind, Severity: r.Severity, Subject: subject, Text: line, Remedy: r.remedy})
		}
	}
	return problems
}

// FindProblems applies all rules in their order.
func FindProblems(f *Facts) (problems []*volleyv1.Problem) {
	for _, rule := range Rules() {
		problems = append(problems, rule.FindProblems(f)...)
	}
	return problems
}

// DropInfos removes the problems that need nobody's attention, in place.
func DropInfos(problems []*volleyv1.Problem) []*volleyv1.Problem {
	return slices.DeleteFunc(problems, func(p *volleyv1.Problem) bool { return p.GetSeverity() == Info })
}

func ofCluster(describe func(*Facts) string) finder {
	return func(f *Facts) map[string]string { return map[string]string{"": describe(f)} }
}
