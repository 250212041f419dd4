// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestSlotOfAdopted: the next agent renews the slot of a task that runs on.
func TestSlotOfAdopted(t *testing.T) {
	t.Parallel()
	x := supervisedSite(t, 1)
	lease := x.grant(limited("touch "+x.dir+"/began; exec sleep 1000", "licence"), 1, 1)
	m := x.s.wants(x.led)
	b := now(m, 42)
	x.s.permit(m, &volleyv1.PermitResponse{Blocks: []*volleyv1.PermitBlock{b}})
	holds := func(m *volleyv1.PermitRequest) bool {
		return len(m.GetHeld()) == 1 && m.GetHeld()[0].GetLimit() == "licence" && m.GetHeld()[0].GetToken() == 42
	}
	x.s.collect(x.led, true, "start", func() bool { return size(x.led.started, lease) == 1 })
	x.s.permit(x.s.permits(x.led, "held slot", holds), &volleyv1.PermitResponse{})
	awaitFile(t, x.dir+"/began")
	x.replace(1)
	m = x.s.permits(x.led, "held slot", holds)
	if at := x.r.agent.permits.client.OldestRenewal(); int64(at) < b.GetAt()-int64(time.Minute) {
		t.Errorf("renewed at %d, not since the start", at)
	}
	x.s.permit(m, &volleyv1.PermitResponse{Lost: []uint64{42}})
	x.s.collect(x.led, true, "preempted task", func() bool { return size(x.led.preempt, lease) == 1 })
}
