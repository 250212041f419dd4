// SPDX-License-Identifier: Apache-2.0

package scaler

import (
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// publishWarnings sets PoolInfo.findings, and the two released fields that have them as text.
func publishWarnings(r *round, fleetsByPool map[string]*fleet) {
	findings := map[string][]*volleyv1.Finding{}
	sentences := map[string][]string{}
	hostErrors := map[string][]string{}
	for pool, f := range fleetsByPool {
		findings[pool] = f.listFallbacks()
		for _, sentence := range finding.Sentences(findings[pool]) {
			sentences[pool] = append(sentences[pool], storedText(sentence))
		}
		for _, e := range f.hostErrors() {
			line := storedText(e.Host + ": " + e.Err.Error())
			hostErrors[pool] = append(hostErrors[pool], line)
			findings[pool] = append(findings[pool], finding.HostUnusable.New(e.Host, "cannot use "+line, "error", storedText(e.Err.Error())))
		}
	}
	r.st.Pools().SetFindings(findings)
	r.st.Pools().SetWarnings(sentences)
	r.st.Pools().SetHostErrors(hostErrors)
}
