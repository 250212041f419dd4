// SPDX-License-Identifier: Apache-2.0

package renewal

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const lab = "temporary-lab"

// world is a coordinator and a login.
type world struct {
	jobs     []*volleyv1.JobDetail
	refusal  error
	own      remote.Credentials
	isEnded  bool
	searches int
	events   []string
}

func (w *world) Describe(context.Context, bool, ...string) ([]*volleyv1.JobDetail, error) {
	return slices.Clone(w.jobs), nil
}

func (w *world) UpdateJob(_ context.Context, req *volleyv1.UpdateJobRequest) error {
	if w.refusal == nil {
		w.events = append(w.events, req.GetJobId()+" gets "+req.GetS3Credentials().GetValue())
	}
	return w.refusal
}

func (w *world) Newest(context.Context, time.Time) (remote.Credentials, bool) {
	w.searches++
	return w.own, w.isEnded
}

func (w *world) newRenewer() *renewer {
	return &renewer{client: w, login: w, warn: func(f *volleyv1.Finding) {
		if finding.CredentialsNotRenewed.Is(f) {
			w.events = append(w.events, "warning")
		}
	}}
}

func jobWith(id, login string) *volleyv1.JobDetail {
	return &volleyv1.JobDetail{Job: &volleyv1.Job{Id: id, State: volleyv1.JobState_JOB_STATE_RUNNING}, S3Login: login}
}

func TestRenewalsOfADay(t *testing.T) {
	t.Parallel()
	w := &world{jobs: []*volleyv1.JobDetail{jobWith("1", lab), jobWith("2", lab), jobWith("3", "")}}
	w.own = remote.Credentials{Secret: "morning", Login: lab, Expires: time.Now()}
	r := w.newRenewer()
	for _, step := range []struct {
		name   string
		change func()
		want   []string
	}{
		{"the first look", func() {}, []string{"1 gets morning", "2 gets morning"}},
		{"nothing is new", func() {}, nil},
		{"the coordinator is away", func() {
			w.own.Secret = "noon"
			w.refusal = &client.Error{Kind: client.Unreachable}
		}, nil},
		{"it is back, and a job has ended", func() {
			w.refusal = nil
			w.jobs[0].Job.State = volleyv1.JobState_JOB_STATE_SUCCEEDED
		}, []string{"2 gets noon"}},
		{"the login has ended", func() { w.isEnded = true }, []string{"warning"}},
		{"that is said once", func() {}, nil},
		{"a refusal", func() {
			w.isEnded = false
			w.own.Secret = "evening"
			w.refusal = &client.Error{Kind: client.Refused}
		}, []string{"warning"}},
		{"it is not tried again", func() {}, nil},
	} {
		w.events = nil
		step.change()
		if !r.renew(t.Context()) {
			t.Fatalf("%s: it has stopped", step.name)
		}
		if diff := cmp.Diff(step.want, w.events); diff != "" {
			t.Errorf("%s (-want +got):\n%s", step.name, diff)
		}
	}
}

func TestCredentialsGoOnlyToJobsOfTheirLogin(t *testing.T) {
	t.Parallel()
	admin := remote.Credentials{Secret: "strong", Login: "temporary-admin"}
	for _, row := range []struct {
		name, loginOfJob string
		own              remote.Credentials
		wantSearches     int
		want             []string
	}{
		{"another user's job, or one without S3", "", admin, 0, nil},
		{"another profile", lab, admin, 1, []string{"warning"}},
		{"no login", lab, remote.Credentials{}, 1, []string{"warning"}},
		{"a key that does not expire", "permanent", admin, 1, nil},
	} {
		w := &world{jobs: []*volleyv1.JobDetail{jobWith("1", row.loginOfJob)}, own: row.own}
		w.newRenewer().renew(t.Context())
		if !slices.Equal(w.events, row.want) || w.searches != row.wantSearches {
			t.Errorf("%s: %q after %d searches", row.name, w.events, w.searches)
		}
	}
}
