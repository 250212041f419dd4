// SPDX-License-Identifier: Apache-2.0

package notify

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/auth"
	"github.com/volley-batch/volley/coordinator/internal/notify/channel"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/testing/longtest"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const firstCancelled, secondCancelled = "Job 1 (a) cancelled", "Job 2 (a) cancelled"

func TestBadReceiversDelayOnlyThemselves(t *testing.T) {
	withLeader(t, func(l *leader) {
		outage := longtest.Size(time.Hour, 24*time.Hour)
		l.answer = func(ctx context.Context, receiver string, try int) error {
			if receiver == "hangs" {
				<-ctx.Done()
			}
			if try > 1 {
				return nil
			}
			return map[string]error{"busy": &channel.Error{RetryAfter: outage}, "refuses": &channel.Error{Permanent: true}, "gone": &channel.Error{Gone: true}}[receiver]
		}
		for _, name := range []string{"busy", "gone", "good", "hangs", "refuses"} {
			l.putReceiver(newReceiver(name, "ended"))
		}
		l.cancel(l.submit(1), nil)
		time.Sleep(outage - time.Second)
		l.cancel(l.submit(1), nil)
		l.wantSubjects("good", firstCancelled, secondCancelled)
		l.wantSubjects("refuses", firstCancelled, secondCancelled)
		for _, name := range []string{"busy", "gone", "hangs"} {
			l.wantSubjects(name, firstCancelled)
		}
		if s := l.restoredOutbox("refuses").Status(); s.Sent != 1 || s.Failed != 1 || s.Waiting != 0 {
			l.Errorf("after a refusal: %v", s)
		}
		l.putReceiver(newReceiver("gone"))
		ctx, cancel := context.WithTimeout(l.Context(), 5*time.Second)
		defer cancel()
		if behind := l.service.Flush(ctx); len(behind) != 1 || behind[0].Receiver.Name != "hangs" || behind[0].Waiting != 2 {
			l.Errorf("behind: %v", behind)
		}
		l.wantSubjects("busy", firstCancelled, firstCancelled, secondCancelled)
		l.wantSubjects("gone", firstCancelled, firstCancelled, secondCancelled)
		begin := time.Now()
		l.restart()
		if took := time.Since(begin); took > 0 {
			l.Errorf("the restart has waited for %s", took)
		}
	})
}

func TestBackoffEndsAfterThreeDays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a attempts
		begin := time.Now()
		for want := time.Second; !a.recordTry(io.EOF, 0); want = min(2*want, 10*time.Minute) {
			if got := time.Until(a.notBefore); got != want {
				t.Fatalf("pause %s, want %s", got, want)
			}
			time.Sleep(want)
		}
		if took := time.Since(begin); took.Truncate(time.Hour) != 72*time.Hour {
			t.Errorf("given up after %s", took)
		}
	})
}

// The steps: composed, journaled, refused, the error journaled, accepted, that journaled.
func TestCrashAfterEachStep(t *testing.T) {
	for lastStep, wantTries := range []int{2, 2, 2, 2, 3, 2} {
		withLeader(t, func(l *leader) {
			l.putReceiver(newReceiver("ops"))
			var steps atomic.Int64
			crash := make(chan struct{})
			l.afterStep = func(ctx context.Context) {
				if steps.Add(1) == int64(lastStep+1) {
					close(crash)
					<-ctx.Done()
				}
			}
			l.answer = func(_ context.Context, _ string, try int) error { return map[int]error{1: errors.New("down")}[try] }
			l.cancel(l.submit(2, &volleyv1.Notify{To: "ops", Tasks: true}), new(uint64))
			<-crash
			l.restart()
			time.Sleep(time.Minute)
			tries := l.triesOf("ops")
			if s := l.restoredOutbox("ops").Status(); len(tries) != wantTries || s.Sent != 1 || s.Waiting != 0 {
				l.Errorf("crash after step %d: %d tries, want %d; %v", lastStep, len(tries), wantTries, s)
			}
			for _, m := range tries {
				if !proto.Equal(m, tries[0]) || !strings.Contains(m.Text, "no worker at") {
					l.Errorf("crash after step %d: %v, then %v", lastStep, tries[0], m)
				}
			}
		})
	}
}

func TestDigestsAccountForEveryEvent(t *testing.T) {
	withLeader(t, func(l *leader) {
		const size = 1_000_000
		people := newReceiver("people")
		people.Channel.Format = "text"
		l.putReceiver(people)
		l.putReceiver(newReceiver("program"))
		job := l.submit(size, &volleyv1.Notify{To: "program", Tasks: true}, &volleyv1.Notify{To: "people", Tasks: true})
		for i := range longtest.Size[uint64](5100, size-1) {
			l.cancel(job, &i)
		}
		l.cancel(job, nil)
		if b := l.restoredOutbox("program"); len(b.Pending) != 5001 || b.Status().Waiting != size+1 {
			l.Fatalf("%d are pending for %v", len(b.Pending), b.Status())
		}
		time.Sleep(5 * time.Minute)
		told, ids := uint64(0), map[string]bool{}
		for _, m := range l.triesOf("program") {
			var digest struct{ Events []report }
			data := m.Data
			if m.Type != "digest" {
				data = `{"events": [` + data + `]}`
			}
			l.must(json.Unmarshal([]byte(data), &digest))
			for _, r := range digest.Events {
				if ids[r.ID] || len(m.Data)+len(m.Text) > 100_000 {
					l.Fatalf("event %s comes twice, or in a message of %d bytes", r.ID, len(m.Data))
				}
				ids[r.ID], told = true, told+max(1, r.Count, r.Folded["task.failed"]+r.Folded["task.cancelled"])
			}
		}
		if n := len(l.triesOf("people")); told != size+1 || n > 2 {
			l.Errorf("the program was told of %d events, and people got %d messages", told, n)
		}
	})
}

func TestStuckAndBlockedAreToldOnce(t *testing.T) {
	withLeader(t, func(l *leader) {
		l.putReceiver(newReceiver("me"))
		l.putReceiver(newReceiver("ops", "queue", "stuck"))
		job := l.submit(3, &volleyv1.Notify{To: "me", On: []string{"stuck"}, StuckAfterMs: 60_000})
		time.Sleep(50 * time.Second)
		l.cancel(job, new(uint64)) // progress
		time.Sleep(50 * time.Second)
		l.wantSubjects("me")
		time.Sleep(31 * time.Minute)
		l.restart()
		time.Sleep(6 * time.Minute)
		l.wantSubjects("me", "Job 1 (a) is stuck")
		l.wantSubjects("ops", "Queue default is blocked", "Job 1 (a) is stuck")
		if text, told := l.triesOf("me")[0].Text, l.restoredOutbox("ops").Told(); !strings.Contains(text, "Why: no worker") || len(told) != 2 {
			l.Errorf("text %q, conditions %v", text, told)
		}
		l.cancel(job, nil)
		time.Sleep(time.Minute)
		if told := l.restoredOutbox("ops").Told(); len(told) > 0 {
			l.Errorf("conditions outlive the job: %v", told)
		}
	})
}

func TestJobIsNotStuckWhileItsDependencyMoves(t *testing.T) {
	withLeader(t, func(l *leader) {
		l.putReceiver(newReceiver("me"))
		first := l.submit(10)
		l.apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{
			Spec: &volleyv1.JobSpec{Name: "b", Notify: []*volleyv1.Notify{{To: "me", StuckAfterMs: 60_000}}}, Size: 1,
			DependsOn: []*journalv1.Depend{{Job: first, Type: volleyv1.DependencyType_DEPENDENCY_TYPE_ENDED, AnyOutcome: true}},
		}}})
		for i := range uint64(5) {
			l.cancel(first, &i)
			time.Sleep(40 * time.Second)
		}
		l.wantSubjects("me")
		time.Sleep(time.Minute)
		l.wantSubjects("me", "Job 2 (b) is stuck")
	})
}

func TestNodesAndLimits(t *testing.T) {
	withLeader(t, func(l *leader) {
		l.putReceiver(newReceiver("ops", "node", "limit"))
		limit := &volleyv1.Limit{Name: "api", Rates: []*volleyv1.Rate{{Amount: 10, WindowMs: time.Hour.Milliseconds()}}}
		for _, until := range []int64{0, 1, 1, 0, 1} {
			l.mu.Lock()
			l.limits = []*volleyv1.LimitInfo{{Limit: limit, RateStates: []*volleyv1.RateState{{SpentUntil: until}}}}
			l.mu.Unlock()
			time.Sleep(time.Minute)
		}
		l.apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerHello{WorkerHello: &journalv1.WorkerHello{Hello: &volleyv1.Hello{NodeId: "n", Name: "gpu-1", Epoch: 1}}}})
		l.apply(&journalv1.Entry{Op: &journalv1.Entry_WorkerLost{WorkerLost: &journalv1.WorkerLost{NodeId: "n", Epoch: 1}}})
		l.wantSubjects("ops", "Limit api is exhausted", "Limit api is exhausted", "Node gpu-1 is lost")
	})
}

func TestRuleGetsEventsSinglyAndAtOnce(t *testing.T) {
	withLeader(t, func(l *leader) {
		r := newReceiver("rule")
		r.Aws = &volleyv1.AwsRule{States: []int32{int32(volleyv1.JobState_JOB_STATE_FAILED)}, Tasks: true}
		l.putReceiver(r)
		l.cancel(l.submit(8), nil)
		l.wantSubjects("rule", "Task 1:0 (a) cancelled", "Task 1:3 (a) cancelled", "Task 1:6 (a) cancelled", firstCancelled)
		if tries := l.triesOf("rule"); tries[0].Id == tries[1].Id {
			l.Error("two tasks share an id")
		}
	})
}

func TestRights(t *testing.T) {
	withLeader(t, func(l *leader) {
		l.putReceiver(newReceiver("ops"))
		for role, seesChannel := range map[pki.Role]bool{pki.Submitter: false, pki.Operator: true} {
			ctx := auth.WithIdentity(l.Context(), pki.Identity{Role: role, Name: "ann"})
			list, err := l.service.ListReceivers(ctx, nil)
			l.must(err)
			if r := list.Receivers[0].Receiver; r.Name != "ops" || (r.Channel != nil) != seesChannel {
				l.Errorf("%s sees %v", role, r)
			}
			if _, err := l.service.PutReceiver(ctx, &volleyv1.PutReceiverRequest{Receiver: newReceiver("sh")}); status.Code(err) != codes.PermissionDenied {
				l.Errorf("a command of %s: %v", role, err)
			}
		}
	})
}
