// SPDX-License-Identifier: Apache-2.0

package answerstore

import (
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/internal/job/answername"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestTriesAgain(t *testing.T) {
	t.Parallel()
	type jobs = map[uint64]bool
	failed := newCaller(2, 5, 1)
	for _, tc := range []struct {
		name               string
		now                *volleyv1.Caller
		byCaller, byFailed jobs
		want               bool
	}{
		{"a retry", newCaller(2, 5, 2), nil, nil, true},
		{"another task", newCaller(2, 6, 2), jobs{1: true}, jobs{1: true}, false},
		{"the next run", newCaller(3, 0, 1), jobs{2: true}, nil, true},
		{"the run after one without a result", newCaller(3, 0, 1), jobs{1: true}, jobs{1: true}, true},
		{"a changed program", newCaller(3, 5, 1), nil, jobs{1: true}, false},
		{"the second run of a changed program", newCaller(4, 5, 1), jobs{3: true}, jobs{1: true}, false},
	} {
		if got := triesAgain(tc.now, failed, tc.byCaller, tc.byFailed); got != tc.want {
			t.Errorf("%s: got %t", tc.name, got)
		}
	}
}

func TestBlamedAnswerIsReplacedIfTheJobSaysSo(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name   string
		renews bool
		size   uint64
		want   string
	}{
		{"the only task", true, 1, ""},
		{"no task has succeeded", true, 2, "broken"},
		{"without renewAnswers", false, 1, "broken"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			s := newService(t)
			leader, _ := s.Engine.(*engine.Engine)
			spec := &volleyv1.JobSpec{Name: "ask", Run: "true", RenewsAnswers: tc.renews}
			_, err := leader.Do(t.Context(), &journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Size: tc.size, Spec: spec}}})
			requireNoError(t, err)
			first := newCaller(1, 0, 1)
			requireNoError(t, putAnswer(t, s, first, "broken"))
			expectAnswer(t, s, newCaller(1, 0, 2), "broken") // as after a kill
			blame := &volleyv1.BlameAnswersRequest{Job: 1, Answers: []*volleyv1.BlamedAnswer{
				{Key: prompt, Name: answername.Of(prompt.GetRequest(), []byte("broken")), Failed: first.GetHandouts()},
			}}
			_, err = s.BlameAnswers(t.Context(), blame)
			requireNoError(t, err)
			retry := newCaller(1, 0, 3)
			expectAnswer(t, s, retry, tc.want)
			requireNoError(t, putAnswer(t, s, retry, "good"))
			_, err = s.BlameAnswers(t.Context(), blame) // a late repeat is not about the new answer
			requireNoError(t, err)
			expectAnswer(t, s, newCaller(1, 0, 4), "good")
		})
	}
}

func TestOneAnswerIsForgottenOnlyForItsOwner(t *testing.T) {
	t.Parallel()
	s := newService(t, "", "other")
	for task, text := range []string{"a", "b", "c"} {
		requireNoError(t, putAnswer(t, s, newCaller(1, uint64(task), 1), text))
	}
	requireNoError(t, putAnswer(t, s, newCaller(2, 0, 1), "theirs"))
	for _, step := range []struct {
		text     string
		allUsers bool
		want     codes.Code
	}{
		{"b", false, codes.OK},
		{"b", false, codes.NotFound},
		{"theirs", false, codes.NotFound},
		{"theirs", true, codes.OK},
	} {
		_, err := s.ForgetAnswer(t.Context(), &volleyv1.ForgetAnswerRequest{Limit: "llm", Answer: answername.Of(prompt.GetRequest(), []byte(step.text)), AllUsers: step.allUsers})
		if status.Code(err) != step.want {
			t.Errorf("%+v: %v", step, err)
		}
	}
	for task, want := range []string{"a", "", "c"} {
		expectAnswer(t, s, newCaller(1, uint64(task), 2), want)
	}
	if _, err := s.ForgetAnswer(t.Context(), &volleyv1.ForgetAnswerRequest{Limit: "llm"}); status.Code(err) != codes.InvalidArgument {
		t.Errorf("without a name: %v", err)
	}
}
