// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestWaitsFailUnlessTheyEndByThemselves(t *testing.T) {
	t.Parallel()
	store, pause := &volleyv1.Wait{Kind: volleyv1.WaitKind_WAIT_KIND_OUTPUT_STORE}, &volleyv1.Wait{Kind: volleyv1.WaitKind_WAIT_KIND_PAUSE}
	r := Waits(time.Now(), func(yield func(*volleyv1.Job, error) bool) {
		for id, waits := range map[string][]*volleyv1.Wait{"1": {store}, "2": {pause, pause, store}, "3": nil, "4": {{Kind: volleyv1.WaitKind_WAIT_KIND_PREPARATION}}} {
			yield(&volleyv1.Job{Id: id, Waits: waits}, nil)
		}
	})
	if len(r) != 2 || r.Count(Fail) != 1 || r.Count(OK) != 1 {
		t.Errorf("%+v", r)
	}
}
