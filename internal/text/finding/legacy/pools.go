// SPDX-License-Identifier: Apache-2.0

package legacy

import (
	"strings"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// WarningsOfPool returns PoolInfo.findings, whatever the version of the coordinator.
func WarningsOfPool(info *volleyv1.PoolInfo) (list []*volleyv1.Finding) {
	if len(info.GetFindings()) > 0 {
		return info.GetFindings()
	}
	for _, line := range info.GetHostErrors() {
		host, cause, _ := strings.Cut(line, ": ")
		list = append(list, finding.HostUnusable.New(host, "cannot use "+line, "error", cause))
	}
	for _, sentence := range info.GetWarnings() {
		list = append(list, finding.Unnamed.New("", sentence))
	}
	return list
}

// WarningsOfTrial returns TryPoolResponse.findings, whatever the version of the coordinator.
func WarningsOfTrial(tried *volleyv1.TryPoolResponse) []*volleyv1.Finding {
	return WarningsOfPool(&volleyv1.PoolInfo{Findings: tried.GetFindings(), Warnings: tried.GetWarnings()})
}
