// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"errors"
	"os"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/sys/unixaccount"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/sandbox"
)

func TestJobRunsAsItsAccountOrNotAtAll(t *testing.T) {
	t.Parallel()
	own := uint32(os.Geteuid())
	other := own + 1000
	for name, tt := range map[string]struct {
		user                sandbox.User
		uid                 uint32
		lookupErr           error
		wantRun, wantSwitch bool
	}{
		"users of slots":    {uid: other, wantRun: own == 0, wantSwitch: own == 0},
		"same task user":    {user: sandbox.User{First: other, Last: other}, uid: other, wantRun: own == 0, wantSwitch: own == 0},
		"another task user": {user: sandbox.User{First: other + 1, Last: other + 1}, uid: other},
		"no sandbox":        {user: sandbox.User{None: true}, uid: other},
		"the worker's own":  {user: sandbox.User{None: true}, uid: own, wantRun: true},
		"unknown":           {lookupErr: unixaccount.ErrUnknown},
	} {
		f := &ownerFinder{cfg: &Config{Sandbox: &sandbox.Options{User: tt.user}}}
		f.lookup = func(string) (unixaccount.Account, error) { return unixaccount.Account{UID: tt.uid}, tt.lookupErr }
		// As the next agent finds the job.
		var saved volleyv1.WorkerJob
		encoded, err := NewJob(&volleyv1.WorkerJob{UnixAccount: "ann"}).encode()
		if err := errors.Join(err, proto.Unmarshal(encoded, &saved)); err != nil {
			t.Fatal(err)
		}
		got := f.ownerOf(NewJob(&saved))
		if (got.err == nil) != tt.wantRun || (got.account != nil) != tt.wantSwitch {
			t.Errorf("%s: got %+v", name, got)
		}
		if got.err != nil && got.rights.UID != nobody {
			t.Errorf("%s: the worker would act as user %d", name, got.rights.UID)
		}
	}
}
