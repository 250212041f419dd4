// SPDX-License-Identifier: Apache-2.0

package notify

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/notify/channel"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestRefusedMessageHoldsBackNoOther(t *testing.T) {
	withLeader(t, func(l *leader) {
		var isMended atomic.Bool
		l.answer = func(_ context.Context, receiver string, try int) error {
			l.mu.Lock()
			defer l.mu.Unlock()
			if l.tries[receiver][try-1].GetSubject() == firstCancelled && !isMended.Load() {
				return &channel.Error{OfMessage: true}
			}
			return nil
		}
		l.putReceiver(newReceiver("ops", "ended"))
		l.cancel(l.submit(1), nil)
		time.Sleep(time.Hour)
		l.cancel(l.submit(1), nil)
		got := l.restoredOutbox("ops").Status()
		if got.Sent != 1 || got.Waiting != 1 || got.LastError == "" || len(l.triesOf("ops")) > 20 || len(l.service.Flush(l.Context())) != 1 {
			l.Fatalf("after %d tries: %v", len(l.triesOf("ops")), got)
		}
		isMended.Store(true)
		l.restart()
		got, tries := l.restoredOutbox("ops").Status(), l.triesOf("ops")
		if got.Sent != 2 || got.Waiting != 0 || got.LastError != "" || !proto.Equal(tries[0], tries[len(tries)-1]) {
			l.Errorf("under the next leader: %v", got)
		}
	})
}

func TestRefusedMessagesAreBoundedAndExpire(t *testing.T) {
	withLeader(t, func(l *leader) {
		l.answer = func(context.Context, string, int) error { return &channel.Error{OfMessage: true} }
		l.putReceiver(newReceiver("ops", "ended"))
		for range 101 {
			l.cancel(l.submit(1), nil)
			time.Sleep(5 * time.Second)
		}
		b := l.restoredOutbox("ops")
		if len(b.SetAside) != 100 || b.Status().Waiting != 101 {
			l.Fatalf("%d are set aside: %v", len(b.SetAside), b.Status())
		}
		l.stop()
		l.stop = func() {}
		time.Sleep(giveUpAfter)
		l.restart()
		time.Sleep(5 * time.Minute)
		got := l.restoredOutbox("ops").Status()
		if got.Failed != 101 || got.Waiting != 0 {
			l.Errorf("after three days: %v", got)
		}
	})
}

func TestFailedStepIsToldOnceWhileItsFlowGoesOn(t *testing.T) {
	withLeader(t, func(l *leader) {
		for name, on := range map[string][]string{"plain": nil, "tasks": nil, "failures": {"failed"}, "ends": {"ended"}} {
			l.putReceiver(newReceiver(name, on...))
		}
		spec := &volleyv1.JobSpec{Name: "f", Flow: &volleyv1.Flow{}, Notify: []*volleyv1.Notify{{To: "plain"}, {To: "tasks", Tasks: true}}}
		spec.WarningRules = &volleyv1.WarningRules{Ignore: []string{"stale-0"}}
		for i := range 13 {
			spec.Findings = append(spec.Findings, &volleyv1.Finding{Kind: fmt.Sprint("stale-", i), Text: "stale input"})
		}
		run := &journalv1.FlowRun{}
		for _, name := range []string{"pay", "probe", "fallback"} {
			spec.Flow.Steps = append(spec.Flow.Steps, &volleyv1.FlowStep{Name: name})
			run.Steps = append(run.Steps, &journalv1.StepRun{State: volleyv1.StepState_STEP_STATE_WAITING})
		}
		run.Steps[1].MadeUpBy = []uint32{2}
		job := l.apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Spec: spec, Size: 3, Array: true, FlowRun: run}}}).Job
		for step := range uint32(2) {
			failure := &journalv1.StepChange{Index: step, Kind: journalv1.StepChangeKind_STEP_CHANGE_KIND_FAIL}
			for _, change := range []*journalv1.FlowChange{{Job: job, Steps: []*journalv1.StepChange{failure}}, {Job: job, TellFailures: []uint32{0, 1, 2, 99}}} {
				l.apply(&journalv1.Entry{Op: &journalv1.Entry_FlowChange{FlowChange: change}})
			}
			time.Sleep(time.Minute)
			l.restart()
		}
		const payFailed = "Step pay of flow 1 (f) failed"
		l.wantSubjects("plain", payFailed)
		l.wantSubjects("failures", payFailed)
		l.wantSubjects("tasks", payFailed, "Step probe of flow 1 (f) failed")
		l.wantSubjects("ends")
		text := l.triesOf("plain")[0].GetText()
		if !strings.Contains(text, "Steps: 1 failed, 2 unfinished") || !strings.Contains(text, "the first 10 of 12 warnings") {
			l.Errorf("text:\n%s", text)
		}
	})
}
