// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"testing"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestWorkerLendsOnlyWhatTasksCouldTake(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		name         string
		lender       credentialLender
		isOfInstance bool
		want         bool
	}{
		{"tasks run as the worker", credentialLender{}, false, true},
		{"a sandbox", credentialLender{tasksHaveOtherUser: true}, true, false},
		{"a role that tasks reach", credentialLender{tasksHaveOtherUser: true, tasksReachMetadata: true}, true, true},
		{"a key in the worker's files", credentialLender{tasksHaveOtherUser: true, tasksReachMetadata: true}, false, false},
	} {
		if got := row.lender.mayLend(remote.Credentials{IsOfInstance: row.isOfInstance}); got != row.want {
			t.Errorf("%s: got %t", row.name, got)
		}
	}
}

func TestJobMustAskForCredentialsOfWorker(t *testing.T) {
	t.Parallel()
	j := NewJob(&volleyv1.WorkerJob{Spec: &volleyv1.JobSpec{}})
	var lender credentialLender
	if err := lender.checkMayWrite(t.Context(), j); err == nil {
		t.Error("it may write")
	}
	if secret, err := lender.findForCompanion(t.Context(), j); secret != "" || err != nil {
		t.Errorf("its companion gets %q, %v", secret, err)
	}
}
