// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/cluster/health"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Problems turns a cluster's list of problems into findings.
func Problems(list []*volleyv1.Problem) (r Report) {
	type alike struct{ kind, text string }
	subjects := map[alike][]string{}
	for _, p := range list {
		key := alike{p.GetKind(), p.GetText()}
		subjects[key] = append(subjects[key], render.Clean(p.GetSubject()))
	}
	for _, p := range list {
		key := alike{p.GetKind(), p.GetText()}
		if subjects[key] == nil {
			continue
		}
		f := Finding{
			Level: levelOfKind(p.GetKind()), Check: checkOfKind(p.GetKind()), Subject: render.Clean(p.GetSubject()),
			Detail: p.GetText(), Remedy: p.GetRemedy(), Kind: p.GetKind(), Severity: p.GetSeverity(),
		}
		if foldNodes(&f, subjects[key]) {
			delete(subjects, key)
		}
		r = append(r, f)
	}
	return r
}

// foldNodes makes a finding stand for all the nodes that have its text, if it is of a kind that hundreds may share.
func foldNodes(f *Finding, names []string) (isFolded bool) {
	var count string
	switch finding.KindNamed(f.Kind) {
	case finding.NodeLost:
		count = plural(len(names), "node", "nodes")
	case finding.NodeVersionDiffers:
		count = plural(len(names), "node is", "nodes are")
	default:
		return false
	}
	f.Subject = ""
	f.Detail = fmt.Sprintf("%s %s: %s", count, health.StateOfNode(f.Detail), abbreviateNames(names))
	return true
}

// levelOfKind is not the severity: scripts depend on the exit status, so no further kind may fail without --strict.
func levelOfKind(kind string) Level {
	switch finding.KindNamed(kind) {
	case finding.NoLeader, finding.NoMajority, finding.AuditLogFailing, finding.CoordinatorCertificateExpired, finding.ClockWrong:
		return Fail
	}
	return Warn
}

// checkOfKind returns Finding.Check. By default, it is the first word of the kind.
func checkOfKind(kind string) string {
	switch finding.KindNamed(kind) {
	case finding.NoLeader:
		return "leader"
	case finding.NoMajority, finding.BareMajority, finding.TwoCoordinators:
		return "majority"
	case finding.AuditLogFailing:
		return "coordinator"
	case finding.ClockWrong, finding.ClockSkewed:
		return "clocks"
	case finding.CoordinatorCertificateExpired, finding.CoordinatorRenewalOverdue, finding.NodeRenewalOverdue, finding.AdminLoginExpiring, finding.AuthorityExpiring:
		return "certificate"
	case finding.NodeStoreFailing, finding.CoordinatorStoreFailing:
		return "store"
	case finding.NodeDiskFull:
		return "disk"
	case finding.NodeLost, finding.NoReadyNode, finding.NodeNameShared, finding.NodeClosed, finding.NodeLacksHomes:
		return "nodes"
	case finding.NodeVersionDiffers:
		return "version"
	}
	word, _, _ := strings.Cut(kind, "-")
	return render.Clean(word)
}

func needsAttention(f Finding) bool { return f.Severity != "" && f.Severity != finding.Info }

// FailProblems turns the cluster's problems into failures, except those that only inform.
func FailProblems(r Report) {
	for i, f := range r {
		if needsAttention(f) {
			r[i].Level = Fail
		}
	}
}

// ProblemKinds returns the kinds of the problems that FailProblems would change, each once.
func ProblemKinds(r Report) (kinds []string) {
	for _, f := range r {
		if needsAttention(f) && !slices.Contains(kinds, f.Kind) {
			kinds = append(kinds, f.Kind)
		}
	}
	return kinds
}
