// SPDX-License-Identifier: Apache-2.0

package answerstore

import (
	"bytes"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/internal/data/objstore"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var pageKey = &volleyv1.AnswerKey{Limit: "llm", Request: bytes.Repeat([]byte{1}, 32), IsGet: true, Url: bytes.Repeat([]byte{2}, 32)}

// expectPage asks a service that has just started.
func expectPage(t *testing.T, s *Service, job uint64, want string) *volleyv1.TakeAnswerResponse {
	t.Helper()
	restarted := &Service{Engine: s.Engine, OpenStore: s.OpenStore}
	got, err := restarted.TakeAnswer(t.Context(), &volleyv1.TakeAnswerRequest{Key: pageKey, Caller: newCaller(job, 0, 1)})
	if err != nil || string(got.GetSealed()) != want {
		t.Errorf("job %d got %q (%v), want %q", job, got.GetSealed(), err, want)
	}
	return got
}

func putPage(t *testing.T, s *Service, version uint64, text string) {
	t.Helper()
	_, err := s.PutAnswer(t.Context(), &volleyv1.PutAnswerRequest{Key: pageKey, Caller: newCaller(1, 0, 1), Sealed: []byte(text), UrlVersion: version})
	requireNoError(t, err)
}

func expirePage(t *testing.T, s *Service, job uint64) {
	t.Helper()
	_, err := s.ExpirePages(t.Context(), &volleyv1.ExpirePagesRequest{Job: job, Limit: "llm", Urls: [][]byte{pageKey.GetUrl()}})
	requireNoError(t, err)
}

func TestWriteOfAnyUserExpiresKeptPagesAndThoseUnderWay(t *testing.T) {
	t.Parallel()
	s := newService(t, "first", "second")
	putPage(t, s, 0, "old")
	expectPage(t, s, 1, "old")
	expirePage(t, s, 2)
	underWay := expectPage(t, s, 1, "")
	expirePage(t, s, 1)
	putPage(t, s, underWay.GetUrlVersion(), "overtaken")
	putPage(t, s, expectPage(t, s, 1, "").GetUrlVersion(), "new")
	expectPage(t, s, 1, "new")
}

func TestExpiredPageOutlivesNoRecordOfItsWrite(t *testing.T) {
	t.Parallel()
	s := newService(t, "first")
	putPage(t, s, 0, "old")
	expirePage(t, s, 1)
	a, err := s.openAccess(t.Context(), "llm", 1)
	requireNoError(t, err)
	_, err = a.shelf.objects.Put(t.Context(), a.written.keyOf(pageKey.GetUrl()), strings.NewReader("damaged"), objstore.Condition{})
	requireNoError(t, err)
	for want, allUsers := range []bool{false, true} {
		gone, err := s.ForgetAnswers(t.Context(), &volleyv1.ForgetAnswersRequest{Limit: "llm", AllUsers: allUsers})
		if err != nil || gone.GetAnswers() != uint64(want) {
			t.Errorf("forgot %v (%v), want %d", gone, err, want)
		}
		expectPage(t, s, 1, "")
	}
	if left, err := objstore.SumBytes(t.Context(), a.shelf.objects, "answers/"); err != nil || left != 0 {
		t.Errorf("%d bytes are left (%v)", left, err)
	}
}

func TestMarkOfASequenceLeavesPageAndAge(t *testing.T) {
	t.Parallel()
	s := newService(t, "first")
	a, err := s.openAccess(t.Context(), "llm", 1)
	requireNoError(t, err)
	requireNoError(t, a.shelf.withList(t.Context(), pageKey.GetRequest(), func(list *answerList) error {
		_, err := list.writeAnswer(t.Context(), 0, &volleyv1.StoredAnswer{Sealed: []byte("of 1970"), PutAt: 1})
		return err
	}))
	for _, step := range []struct {
		inSequence bool
		changed    int
	}{{true, 1}, {true, 0}, {false, 1}} {
		requests := [][]byte{prompt.GetRequest(), pageKey.GetRequest()}
		marked, err := s.MarkSequence(t.Context(), &volleyv1.MarkSequenceRequest{Job: 1, Limit: "llm", Requests: requests, InSequence: step.inSequence})
		requireNoError(t, err)
		page := expectPage(t, s, 1, "of 1970")
		if len(marked.GetChanged()) != step.changed || page.GetInSequence() != step.inSequence || page.GetAgeMs() < 1e12 {
			t.Errorf("%+v: %v, %v", step, marked, page)
		}
	}
}

func TestDigestsOfPagesAreChecked(t *testing.T) {
	t.Parallel()
	s := &Service{}
	_, emptyURL := s.ExpirePages(t.Context(), &volleyv1.ExpirePagesRequest{Urls: [][]byte{nil}})
	_, tooMany := s.MarkSequence(t.Context(), &volleyv1.MarkSequenceRequest{Requests: make([][]byte, maxDigestsInCall+1)})
	_, shortURL := s.TakeAnswer(t.Context(), &volleyv1.TakeAnswerRequest{Key: &volleyv1.AnswerKey{Request: prompt.GetRequest(), Url: []byte{1}}})
	for n, err := range []error{emptyURL, tooMany, shortURL} {
		if status.Code(err) != codes.InvalidArgument {
			t.Errorf("call %d: %v", n, err)
		}
	}
}

func TestNewLookIsInheritedAndSparesModelCalls(t *testing.T) {
	t.Parallel()
	s := newService(t, "first")
	requireNoError(t, putAnswer(t, s, newCaller(1, 0, 1), "paid"))
	leader, _ := s.Engine.(*engine.Engine)
	for _, spec := range []*volleyv1.JobSpec{
		{Name: "outer", SubmitDir: "/p", WantsNewLook: true},
		{Name: "inner", SubmitDir: "/n/work/2/0.1"},
		{Name: "scheduled", Firing: &volleyv1.Firing{Schedule: "watch"}},
	} {
		result, err := leader.Do(t.Context(), &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{User: "first", Size: 1, Spec: spec}}})
		requireNoError(t, err)
		if !expectPage(t, s, result.Job, "").GetWantsNewLook() {
			t.Errorf("%s wants no new look", spec.GetName())
		}
		expectAnswer(t, s, newCaller(result.Job, 0, 1), "paid")
	}
	if expectPage(t, s, 1, "").GetWantsNewLook() {
		t.Error("an ordinary job wants a new look")
	}
}
