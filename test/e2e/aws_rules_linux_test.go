// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"testing"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// TestAWSNightlyTemplate runs the example: only the failed job of its queue gives a message.
func TestAWSNightlyTemplate(t *testing.T) {
	t.Parallel()
	const topic = "arn:aws:sns:eu-west-1:123456789012:alerts"
	published := make(chan url.Values, 10)
	sns := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.ParseForm() == nil {
			published <- r.PostForm
		}
	}))
	t.Cleanup(sns.Close)
	template, err := os.ReadFile("../../examples/aws-batch/nightly.yaml")
	if err != nil {
		t.Fatal(err)
	}
	c := newCluster(t)
	c.vars = []string{"AWS_ENDPOINT_URL_SNS=" + sns.URL, "AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test", "AWS_EC2_METADATA_DISABLED=true"}
	c.startCoordinator()
	c.client(t.Context())
	c.startWorker("w")
	c.write("nightly.yaml", string(template))
	wantRun(c, 0, "aws apply nightly.yaml --dry-run", "pass --resource Alerts=ARN", "nightly-report submits a job by cron(30 1 * * ? *) in UTC")
	// Not at 01:30, when this test may run.
	wantRun(c, 0, "aws apply nightly.yaml --parameter Schedule=at(2045-01-01T01:30:00) --parameter Source=/dev/null --resource Alerts="+topic, "nightly-failed publishes to "+topic)
	wantRun(c, 0, "schedule next nightly-report", "2045-01-01")
	wantRun(c, 1, "run -- false")
	wantRun(c, 0, "schedule run nightly-report")
	wantRun(c, 0, "wait report")
	wantRun(c, 0, "logs report", "report of 20", "0 /dev/null")

	wantRun(c, 0, "aws apply nightly.yaml --parameter Source=missing.csv", "updated: Target.BatchParameters.JobDefinition")
	wantRun(c, 0, "schedule run nightly-report")
	waittest.Until(t, "a message is published", func() bool { return len(published) > 0 })
	if got := <-published; got.Get("TopicArn") != topic || got.Get("Message") != `"report has failed with exit code 1: Essential container in task exited"` {
		t.Errorf("SNS got %v", got)
	}
	wantRun(c, 0, "aws apply nightly.yaml --delete")
	wantRun(c, 4, "schedule show nightly-report")
	wantRun(c, 4, "notify test nightly-failed")
}
