// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"slices"
	"time"

	"github.com/volley-batch/volley/coordinator/auth"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/pki"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// submitterOf returns what is stored of the caller, who is that of ctx.
func submitterOf(ctx context.Context, who request.Caller) *volleyv1.Submitter {
	by := &volleyv1.Submitter{User: who.User}
	if c, _ := auth.FromContext(ctx); who.Certified {
		by.Groups, by.Role, by.Serial, by.IssuedAt = c.Groups, string(c.Role), c.Serial, c.Issued.UnixMilli()
	}
	return by
}

// actAs returns a context with the rights that a submitter has by now. That the certificate expires takes
// none: a schedule has to run while its owner is away.
func actAs(ctx context.Context, eng Engine, by *volleyv1.Submitter) (context.Context, error) {
	id := pki.Identity{Role: pki.Role(by.GetRole()), Name: by.GetUser(), Serial: by.GetSerial(), Issued: time.UnixMilli(by.GetIssuedAt())}
	if id.Role == "" {
		return auth.WithIdentity(ctx, id), nil
	}
	mayRun := false
	err := eng.View(ctx, func(st *state.State) { id.Groups, mayRun = st.Access().GroupsOfOwner(by, time.Now().UnixMilli()) })
	switch {
	case err != nil:
		return nil, request.ToStatus(err)
	case !mayRun:
		return nil, request.ErrOwnerRevoked
	}
	return auth.WithIdentity(ctx, id), nil
}

// dropFormerGroups lets a stored job whose owner has since left its group run in the owner's default group.
func dropFormerGroups(stored *volleyv1.JobSpec, then *volleyv1.Submitter, now request.Caller) {
	for _, spec := range state.SpecAndSteps(stored) {
		if slices.Contains(then.GetGroups(), spec.GetGroup()) && !slices.Contains(now.Groups, spec.GetGroup()) {
			spec.Group = ""
		}
	}
}

// checkClientSpec refuses what only the coordinator may say of a job.
func checkClientSpec(spec *volleyv1.JobSpec) error {
	if spec.GetStepOf() != nil || spec.GetFiring() != nil || spec.GetFlow().GetSubmitter() != nil {
		return request.Invalid("step_of, firing and flow.submitter are set by the coordinator only")
	}
	return nil
}

// secretsOf returns the secrets of a job and of its steps.
func secretsOf(spec *volleyv1.JobSpec) []*volleyv1.Secret {
	secrets := slices.Clip(spec.GetSecrets())
	for _, step := range spec.GetFlow().GetSteps() {
		secrets = append(secrets, secretsOf(step.GetSpec())...)
	}
	return secrets
}
