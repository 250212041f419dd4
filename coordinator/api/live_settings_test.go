// SPDX-License-Identifier: Apache-2.0

package api

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/volley-batch/volley/coordinator/auth"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/cluster/secret"
	"github.com/volley-batch/volley/internal/job/sbatch"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestPlanNamesSettingsThatLiveJobKeeps(t *testing.T) {
	t.Parallel()
	type settings struct {
		token, shell string
		graceMS      int64
	}
	job := func(s settings) *volleyv1.JobSpec {
		return &volleyv1.JobSpec{
			Name: "j", Run: "true", VisibleGpus: &s.shell, GraceMs: s.graceMS, Checkpoint: &volleyv1.Checkpoint{Dir: "."},
			Secrets: []*volleyv1.Secret{{Name: "TOKEN", Value: s.token}, {Name: sbatch.EnvSecret, Value: s.shell}},
		}
	}
	for prefix, specOf := range map[string]func(settings) *volleyv1.JobSpec{
		"":         job,
		"steps.a.": func(s settings) *volleyv1.JobSpec { return flowAwaitingEvent(job(s)) },
	} {
		c := newCluster(t, engine.Options{})
		c.api.jobs.submitter.secrets = secret.InDir(t.TempDir())
		ann := auth.WithIdentity(c.Ctx, pki.Identity{Role: pki.Submitter, Name: "ann", Groups: []string{"vision"}})
		_, err := c.api.jobs.SubmitJob(ann, &volleyv1.SubmitJobRequest{Spec: specOf(settings{token: "monday", shell: "a"})})
		wantStatus(t, err, codes.OK)
		for _, tt := range []struct {
			settings
			want  []string
			warns bool
		}{
			{settings{token: "monday", shell: "a"}, nil, false},
			{settings{token: "tuesday", shell: "a", graceMS: 1}, []string{prefix + "grace", prefix + "secrets.TOKEN"}, false},
			{settings{token: "", shell: "a"}, []string{prefix + "secrets.TOKEN"}, false},
			{settings{token: "monday", shell: "b"}, nil, true},
		} {
			plan, err := c.api.jobs.PlanJob(ann, &volleyv1.PlanJobRequest{Spec: specOf(tt.settings)})
			wantStatus(t, err, codes.OK)
			warns := strings.Contains(strings.Join(plan.GetHints(), "\n"), "keeps the variables of the shell")
			if strings.Contains(strings.Join(plan.GetHints(), "\n"), "keeps the CUDA_VISIBLE_DEVICES") != tt.warns {
				t.Errorf("%s%+v: hints %q", prefix, tt.settings, plan.GetHints())
			}
			if !slices.Equal(plan.GetDifferingSettings(), tt.want) || warns != tt.warns || finding.LiveJobKeepsSetting.IsIn(plan.GetWarnings()) != warns {
				t.Errorf("%s%+v: %v", prefix, tt.settings, plan)
			}
		}

		admin := auth.WithIdentity(c.Ctx, pki.Identity{Role: pki.Admin, Name: "bob"})
		plan := &volleyv1.PlanJobResponse{SameWork: true, LiveJobId: "1"}
		err = addDifferingSettings(admin, c.Engine, c.api.jobs.submitter.secrets, specOf(settings{token: "guess"}), plan)
		if err != nil || len(plan.GetDifferingSettings())+len(plan.GetWarnings()) > 0 {
			t.Errorf("another user learns %v (%v)", plan, err)
		}
	}
}
