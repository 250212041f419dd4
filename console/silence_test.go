// SPDX-License-Identifier: Apache-2.0

package console

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/testing/waittest"
	"github.com/volley-batch/volley/worker"
)

//test:system
func TestPageOfSilentJob(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	defer c.startWorker(worker.Config{Name: "w1"})()
	u := c.signIn(t, pki.Admin, "ann")
	id := u.submit("run: sleep 1000\nsilenceTimeout: 3s\nretry: {attempts: 10}\n")
	waittest.UntilContext(waittest.Context(t), t, "the note", func() bool {
		return strings.Contains(u.get("jobs/"+id), "volley why "+id+" --stacks")
	})
}
