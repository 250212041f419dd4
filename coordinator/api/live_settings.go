// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/secret"
	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/image/imagespec"
	"github.com/volley-batch/volley/internal/job/fields"
	"github.com/volley-batch/volley/internal/job/sbatch"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// gatheredSecrets says what is in the secrets that the client adds by itself. Their values change unasked, with each
// shell or temporary login, so another value is no other setting, and only gets a warning.
var gatheredSecrets = map[string]string{
	remote.CredentialsSecret:       "credentials for S3",
	imagespec.LoginSecret:          "login of the registry",
	sharding.PackageSettingsSecret: "settings for package indexes",
	sbatch.EnvSecret:               "variables of the shell",
}

// addDifferingSettings completes the plan of a job whose work a live job does already.
func addDifferingSettings(ctx context.Context, eng Engine, keeper *secret.Keeper, wanted *volleyv1.JobSpec, plan *volleyv1.PlanJobResponse) error {
	if !plan.GetSameWork() || plan.GetRepairs() {
		return nil
	}
	id, err := strconv.ParseUint(plan.GetLiveJobId(), 10, 64)
	if err != nil {
		return err
	}
	var stored *volleyv1.JobSpec
	err = eng.View(ctx, func(st *state.State) {
		// Anybody else could test guesses of a secret.
		if j := st.Job(id); j != nil && request.RightsOf(ctx).Owns(j) {
			stored = j.Spec
		}
	})
	if stored == nil {
		return request.ToStatus(err)
	}
	was := withoutSecrets(stored)
	is := withoutSecrets(wanted)
	oldValues := copySecretValues(was, stored, func(s *volleyv1.Secret) string {
		if keeper == nil {
			return ""
		}
		value, _ := keeper.Open(s.GetName(), s.GetSealed()) // a lost value differs from the new one
		return value
	})
	newValues := copySecretValues(is, wanted, (*volleyv1.Secret).GetValue)
	plan.DifferingSettings = fields.DifferingSettings(was, is)
	if login := s3CredentialsOf(stored).GetLogin(); login != "" && login == s3CredentialsOf(wanted).GetLogin() {
		delete(oldValues, remote.CredentialsSecret) // the command that joins the job renews them
	}
	for _, name := range slices.Sorted(maps.Keys(gatheredSecrets)) {
		if old, wasThere := oldValues[name]; wasThere && old != newValues[name] {
			warnOfKeptSetting(plan, gatheredSecrets[name])
		}
	}
	if visibleGPUsOf(was) != visibleGPUsOf(is) {
		warnOfKeptSetting(plan, "CUDA_VISIBLE_DEVICES")
	}
	return nil
}

func warnOfKeptSetting(plan *volleyv1.PlanJobResponse, setting string) {
	job := plan.GetLiveJobId()
	f := finding.LiveJobKeepsSetting.New(setting, fmt.Sprintf("job %s keeps the %s from when it was submitted", job, setting), "job", job)
	plan.Warnings = append([]*volleyv1.Finding{f}, plan.GetWarnings()...)
}

// visibleGPUsOf returns the list of a job, or that of a flow's steps with GPUs.
func visibleGPUsOf(spec *volleyv1.JobSpec) string {
	for _, part := range state.SpecAndSteps(spec) {
		if part.GetVisibleGpus() != "" {
			return part.GetVisibleGpus()
		}
	}
	return ""
}

// copySecretValues gives the user's secrets in a result of withoutSecrets something to compare, and returns the values
// of gatheredSecrets by name.
func copySecretValues(to, from *volleyv1.JobSpec, valueOf func(*volleyv1.Secret) string) map[string]string {
	gathered := map[string]string{}
	copies := secretsOf(to)
	for i, s := range secretsOf(from) {
		if _, isGathered := gatheredSecrets[s.GetName()]; isGathered {
			gathered[s.GetName()] = valueOf(s)
		} else {
			copies[i].Value = "=" + valueOf(s) // an empty value is a value too
		}
	}
	return gathered
}
