// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"strings"
	"testing"
)

func TestCompanionGetsTheNodesProxy(t *testing.T) {
	t.Parallel()
	const ofNode = "https_proxy=node:3128 HTTP_PROXY=me:password@node NO_PROXY=lab AWS_SECRET_ACCESS_KEY=x"
	for ofJob, want := range map[string]string{
		"A=1":             "A=1 https_proxy=node:3128 NO_PROXY=lab",
		"HTTPS_PROXY=job": "HTTPS_PROXY=job",
	} {
		if got := strings.Join(addProxyVariables([]string{ofJob}, strings.Fields(ofNode)), " "); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
