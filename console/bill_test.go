// SPDX-License-Identifier: Apache-2.0

package console

import (
	"testing"

	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker"
)

func TestPagesShowBills(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	defer c.startWorker(worker.Config{Name: "node-2"})()
	u := c.signIn(t, pki.Admin, "ann")
	must(u.client.CreateLimit(t.Context(), &volleyv1.Limit{Name: "llm", Rates: []*volleyv1.Rate{{Dimension: "tokens", Amount: 1e6, WindowMs: 1000}}}))
	job := "jobs/" + u.run("{budget: {tokens: 9000}, limits: [{name: llm, tokens: 1234}], steps: {a: {run: 'true'}, b: {run: 'true'}}}")
	u.get(job, ">2,468<", "Tokens 9,000")
	u.get(job+"/flow", ">2,468<")
	u.get("limits", ">1,234<")
}
