// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/cluster/health"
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
	switch f.Kind {
	case health.NodeWithoutImages:
		f.Subject = abbreviateNames(names)
		return true
	case health.NodeLost, health.SpotNodeLost, health.NodeDisconnected:
		count = plural(len(names), "node", "nodes")
	case health.NodeVersionDiffers:
		count = plural(len(names), "node is", "nodes are")
	default:
		return false
	}
	f.Subject = ""
	f.Detail = fmt.Sprintf("%s %s: %s", count, strings.TrimPrefix(f.Detail, "it is "), abbreviateNames(names))
	return true
}

// levelOfKind is not the severity: scripts depend on the exit status, so no further kind may fail without --strict.
func levelOfKind(kind string) Level {
	switch kind {
	case health.NoLeader, health.NoMajority, health.AuditLogFailing, health.CoordinatorCertificateExpired, health.ClockWrong:
		return Fail
	}
	return Warn
}

// checkOfKind returns Finding.Check. By default, it is the first word of the kind.
func checkOfKind(kind string) string {
	switch kind {
	case health.NoLeader, health.SeveralLeaders:
		return "leader"
	case health.NoMajority, health.BareMajority, health.TwoCoordinators:
		return "majority"
	case health.AuditLogFailing:
		return "coordinator"
	case health.ClockWrong, health.ClockSkewed:
		return "clocks"
	case health.CoordinatorCertificateExpired, health.CoordinatorRenewalOverdue, health.NodeRenewalOverdue, health.AdminLoginExpiring, health.AuthorityExpiring:
		return "certificate"
	case health.NodeStoreFailing, health.CoordinatorStoreFailing:
		return "store"
	case health.NodeDiskFull:
		return "disk"
	case health.NodeLost, health.SpotNodeLost, health.NodeDisconnected, health.NoReadyNode, health.NodeNameShared:
		return "nodes"
	case health.NodeVersionDiffers:
		return "version"
	case health.NodeWithoutImages:
		return "images"
	}
	word, _, _ := strings.Cut(kind, "-")
	return render.Clean(word)
}

func needsAttention(f Finding) bool { return f.Kind != "" && f.Severity != health.Info }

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
