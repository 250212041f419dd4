// SPDX-License-Identifier: Apache-2.0

package answerstore

import (
	"context"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/journal/journaltest"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/objstore"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func requireNoError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newService has the limit llm with room for 1000 bytes, and a job for each user.
func newService(t *testing.T, users ...string) *Service {
	t.Helper()
	memory, err := journaltest.NewMemory(journaltest.MemoryConfig{Disk: &journaltest.Disk{}})
	requireNoError(t, err)
	leader := engine.New(engine.Config{Journal: memory, ClusterID: "ours", Release: func(*state.State, []state.Effect) {}})
	var running sync.WaitGroup
	running.Go(func() { _ = leader.Run(t.Context()) })
	t.Cleanup(func() {
		running.Wait()
		memory.Close()
	})
	<-leader.Leads()
	limit := &volleyv1.Limit{Name: "llm", Concurrency: 1, KeepAnswers: &volleyv1.AnswerKeeping{MaxBytes: 1000}}
	_, err = leader.Do(t.Context(), &journalv1.Entry{Op: &journalv1.Entry_LimitPut{LimitPut: &journalv1.LimitPut{Limit: limit}}})
	requireNoError(t, err)
	for _, user := range users {
		submit := &journalv1.Submit{User: user, Size: 1, Spec: &volleyv1.JobSpec{Name: "ask", Run: "true"}}
		_, err = leader.Do(t.Context(), &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: submit}})
		requireNoError(t, err)
	}
	dir := t.TempDir()
	return &Service{Engine: leader, OpenStore: func(context.Context) (objstore.Store, error) { return objstore.OpenDir(dir) }}
}

var prompt = &volleyv1.AnswerKey{Limit: "llm", Request: make([]byte, 32)}

func putAnswer(t *testing.T, s *Service, caller *volleyv1.Caller, text string) error {
	t.Helper()
	_, err := s.PutAnswer(t.Context(), &volleyv1.PutAnswerRequest{Key: prompt, Caller: caller, Sealed: []byte(text)})
	return err
}

func expectAnswer(t *testing.T, s *Service, caller *volleyv1.Caller, want string) {
	t.Helper()
	got, err := s.TakeAnswer(t.Context(), &volleyv1.TakeAnswerRequest{Key: prompt, Caller: caller})
	if err != nil || string(got.GetSealed()) != want {
		t.Errorf("%v got %q (%v), want %q", caller, got.GetSealed(), err, want)
	}
}

func TestEachAnswerGoesToOneTaskOfItsUser(t *testing.T) {
	t.Parallel()
	s := newService(t, "first", "second", "first")
	for task, text := range []string{"a", "b", "c", "d", "e"} {
		caller := newCaller(1, uint64(task), 1)
		expectAnswer(t, s, caller, "")
		requireNoError(t, putAnswer(t, s, caller, text))
		requireNoError(t, putAnswer(t, s, caller, text)) // as after a lost response
	}
	expectAnswer(t, s, newCaller(2, 0, 1), "")
	expectAnswer(t, s, newCaller(3, 2, 1), "c")
	restarted := &Service{Engine: s.Engine, OpenStore: s.OpenStore}
	for _, want := range []string{"a", "b", "d", "e", ""} {
		expectAnswer(t, restarted, newCaller(3, 9, 1), want)
	}
}

func TestFullShelfKeepsWhatItHas(t *testing.T) {
	t.Parallel()
	s := newService(t, "first", "second")
	large := strings.Repeat("x", 600)
	requireNoError(t, putAnswer(t, s, newCaller(1, 0, 1), large))
	for _, service := range []*Service{s, {Engine: s.Engine, OpenStore: s.OpenStore}} {
		if err := putAnswer(t, service, newCaller(1, 1, 1), large); status.Code(err) != codes.ResourceExhausted {
			t.Errorf("above the bound: %v", err)
		}
	}
	expectAnswer(t, s, newCaller(1, 0, 2), large)
	requireNoError(t, putAnswer(t, s, newCaller(2, 0, 1), large))
	for allUsers, want := range []uint64{0, 2} {
		gone, err := s.ForgetAnswers(t.Context(), &volleyv1.ForgetAnswersRequest{Limit: "llm", AllUsers: allUsers == 1})
		if err != nil || gone.GetAnswers() != want {
			t.Errorf("forgot %v (%v), want %d", gone, err, want)
		}
	}
	requireNoError(t, putAnswer(t, s, newCaller(1, 1, 1), large))
}

func TestPathsAreChecked(t *testing.T) {
	t.Parallel()
	for path, isValid := range map[string]bool{"/v2/translate": true, "/m/*:run": true, "translate": false, "https://a.example/b": false, "/a?b": false, "/a,/b": false, "/[": false} {
		if _, err := CheckKeeping(&volleyv1.AnswerKeeping{Paths: []string{path}}); (err == nil) != isValid {
			t.Errorf("%s: %v", path, err)
		}
	}
}

func TestJobOfAFreshTaskAsksAgain(t *testing.T) {
	t.Parallel()
	s := newService(t, "first")
	leader, _ := s.Engine.(*engine.Engine)
	for _, spec := range []*volleyv1.JobSpec{
		{Name: "outer", SubmitDir: "/p", FreshAnswers: true},
		{Name: "inner", SubmitDir: "/n/work/2/0.1"},
		{Name: "outer", SubmitDir: "/p"},
		{Name: "inner", SubmitDir: "/n/work/4/0.1"},
	} {
		_, err := leader.Do(t.Context(), &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{User: "first", Size: 1, Spec: spec}}})
		requireNoError(t, err)
	}
	requireNoError(t, putAnswer(t, s, newCaller(1, 0, 1), "old"))
	expectAnswer(t, s, newCaller(3, 0, 1), "")
	expectAnswer(t, s, newCaller(5, 0, 1), "old")
}

func TestForgettingLeavesOtherShelves(t *testing.T) {
	t.Parallel()
	s := newService(t, "first")
	requireNoError(t, putAnswer(t, s, newCaller(1, 0, 1), "a"))
	_, err := s.ForgetAnswers(t.Context(), &volleyv1.ForgetAnswersRequest{Limit: "ll", AllUsers: true})
	requireNoError(t, err)
	if len(s.shelves) != 1 {
		t.Error("the shelf of another limit has lost its locks and its size")
	}
}
