// SPDX-License-Identifier: Apache-2.0

package dispatch_test

import (
	"testing"

	"github.com/volley-batch/volley/coordinator/dispatch/dispatchtest"
	"github.com/volley-batch/volley/coordinator/dispatch/workertest"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/internal/cluster/secret"
	"github.com/volley-batch/volley/internal/data/dataset/remote"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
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

func TestRenewedCredentialsReachWorkerAndItsNextSession(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	k := secret.WithKey(make([]byte, secret.KeySize))
	c.Dispatch.SetSecrets(k)
	seal := func(value string) []byte {
		sealed, err := k.Seal(remote.CredentialsSecret, value)
		if err != nil {
			t.Fatal(err)
		}
		return sealed
	}
	job := c.submit(1, func(s *volleyv1.JobSpec) {
		s.Secrets = []*volleyv1.Secret{{Name: remote.CredentialsSecret, Sealed: seal("morning")}}
	})
	w := c.Worker(workertest.Options{NodeID: "n1", Run: dispatchtest.Hold})
	c.message(w, "the job", func(m *volleyv1.ConnectResponse) bool { return len(m.GetJobs()) > 0 })
	c.do(&journalv1.Entry{Op: &journalv1.Entry_JobUpdate{JobUpdate: &journalv1.JobUpdate{Job: job, SealedS3Credentials: seal("noon")}}})
	hasRenewed := func(m *volleyv1.ConnectResponse) bool {
		list := m.GetRenewedCredentials()
		return len(list) == 1 && list[0].GetJob() == job && list[0].GetValue() == "noon"
	}
	c.message(w, "the renewal", hasRenewed)
	c.Connect(w)
	c.message(w, "the renewal with the welcome", func(m *volleyv1.ConnectResponse) bool { return hasRenewed(m) && m.GetWelcome() != nil })
}
