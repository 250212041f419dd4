// SPDX-License-Identifier: Apache-2.0

package console

import (
	"net/url"
	"strings"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// ProblemAddress is the page that shows the subject of a problem. Empty: there is none, as for a coordinator.
func (*overviewPage) ProblemAddress(problem *volleyv1.Problem) string {
	subject := problem.GetSubject()
	switch finding.KindNamed(problem.GetKind()) {
	case finding.GPUFailed:
		node, _, _ := strings.CutLast(subject, "/")
		return "nodes?node=" + url.QueryEscape(node)
	case finding.NodeClosed, finding.NodeDiskFull, finding.NodeStoreFailing, finding.NodeRenewalOverdue,
		finding.NodeLost, finding.NodeLacksHomes, finding.DrainStuck, finding.TransfersStalled:
		return "nodes?node=" + url.QueryEscape(subject)
	case finding.QueueBlocked:
		return "jobs?state=waiting&queue=" + url.QueryEscape(subject)
	case finding.LimitExhausted:
		return "limits#limit-" + subject
	case finding.PoolPaused:
		return "pools/" + url.PathEscape(subject)
	case finding.ReceiverFailing:
		return "notifications#receiver-" + subject
	}
	return ""
}
