// SPDX-License-Identifier: Apache-2.0

package dispatch_test

import (
	"testing"

	"github.com/volley-batch/volley/coordinator/dispatch/dispatchtest"
	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/internal/cluster/secret"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestSecretsAgain: a worker that was started again has not kept the secrets of what it
// holds, and is told them with its welcome. One that cannot be read is left out.
func TestSecretsAgain(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	k := secret.WithKey(make([]byte, secret.KeySize))
	c.Dispatch.SetSecrets(k)
	sealed, err := k.Seal("TOKEN", "x")
	if err != nil {
		t.Fatal(err)
	}
	c.submit(1, func(s *volleyv1.JobSpec) {
		s.Secrets = []*volleyv1.Secret{{Name: "TOKEN", Sealed: sealed}, {Name: "LOST", Sealed: sealed}}
	})
	w := c.Worker(workertest.Options{NodeID: "n1", Run: dispatchtest.Hold})
	told := func(m *volleyv1.ConnectResponse) bool { return len(m.GetJobs()) > 0 }
	first := c.message(w, "the job with the first grant", told)
	c.Connect(w)
	again := c.message(w, "the job with the welcome", func(m *volleyv1.ConnectResponse) bool { return told(m) && m.GetWelcome() != nil })
	for _, m := range []*volleyv1.ConnectResponse{first, again} {
		if s := m.GetJobs()[0].GetSecrets(); len(s) != 1 || s[0].GetName() != "TOKEN" || s[0].GetValue() != "x" {
			t.Errorf("secrets are %v", s)
		}
	}
}
