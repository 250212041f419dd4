// SPDX-License-Identifier: Apache-2.0

package scaler

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	"github.com/volley-batch/volley/internal/job/builtin"
	"github.com/volley-batch/volley/internal/text/finding"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxTrials bounds the launches that one Try asks its provider about.
const maxTrials = 12

// TrialRequest is a TryPoolRequest whose pool and resources are valid, and what the state has to add.
type TrialRequest struct {
	Pool      *volleyv1.Pool
	Work      []*volleyv1.PoolWork
	DryRun    bool
	ClusterID string
	Proof     journalv1.SettingsProof
}

// Try plans the machines for some work, describes the first launch and, unless it is a dry run, has the provider try
// it. A refusal changes the plan as it would in the pool.
func (d *Driver) Try(ctx context.Context, r TrialRequest) (_ *volleyv1.TryPoolResponse, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	t := &trial{pool: PoolInput{Settings: r.Pool, Proof: r.Proof}, health: newHealth(), dryRun: r.DryRun}
	if t.endpoint, err = d.endpointFor(r.Pool.GetProvider(), r.DryRun); err != nil {
		return nil, err
	}
	if t.provider, err = d.openProvider(r.ClusterID, r.Pool.GetName(), r.Pool.GetProvider(), t.endpoint.Addr); err != nil {
		return nil, err
	}
	defer func() { _ = t.provider.Close() }()
	if t.pool.Offers, err = fetchOffers(ctx, t.provider); err != nil {
		return nil, err
	}
	t.pool.otherGPUs = describeOtherGPUs(t.provider)
	answer, err := t.findAcceptedPlan(ctx, r.Work)
	if answer != nil {
		answer.Warnings = finding.Sentences(answer.GetFindings())
	}
	return answer, err
}

// trial is one call of Driver.Try.
type trial struct {
	provider provider.Provider
	endpoint Endpoint
	pool     PoolInput
	health   health
	dryRun   bool
}

func (t *trial) findAcceptedPlan(ctx context.Context, work []*volleyv1.PoolWork) (answer *volleyv1.TryPoolResponse, err error) {
	for range maxTrials {
		t.health.describeTo(&t.pool, time.Now())
		f := forecastPeak(t.pool, work)
		if err != nil && (f.first.Launch == nil || t.health.pauseReason != "") {
			break
		}
		answer = &volleyv1.TryPoolResponse{Offers: t.pool.Offers, Plan: f.plan}
		if f.provesFirst {
			answer.First = f.first.Launch
		}
		if f.misfit != "" && (t.dryRun || builtin.IsRemotePool(t.pool.Settings.GetName())) { // a run says so itself, but a submit has left by then
			answer.Findings = []*volleyv1.Finding{finding.PoolLacksMachine.New(t.pool.Settings.GetName(), "the pool "+f.misfit)}
		}
		if f.first.Launch == nil {
			return answer, t.tryWithoutWork(ctx, answer)
		}
		answer.Findings = append(answer.Findings, warnOfUnlistedModels(t.pool.Offers, work)...)
		err = t.tryLaunch(ctx, f.first.Launch, answer)
		if !isRefusal(err) || f.first.GetOffer().GetMaxMachines() == 1 { // a provider of hosts tries them all
			return answer, err
		}
		t.health.noteScopedFailure(f.first, t.pool.Offers, provider.FailureOf(err), time.Now())
	}
	if provider.FailureOf(err).WaitingHelps {
		return answer, nil
	}
	return nil, err
}

// tryWithoutWork asks for one CPU of the first offer. If that is refused it adds memory and a GPU, which a site may
// demand of every job.
func (t *trial) tryWithoutWork(ctx context.Context, answer *volleyv1.TryPoolResponse) error {
	offer, asked := proto.CloneOf(t.pool.Offers[0]), t.pool.Settings.GetProvider().GetSize()
	launch := &volleyv1.Launch{Pool: t.pool.Settings.GetName(), Offer: offer, Machines: max(offer.GetMachinesPerLaunch(), 1)}
	sizes := []*volleyv1.Resources{offer.GetSize()}
	if offer.GetResizable() {
		sizes = []*volleyv1.Resources{{CpuMilli: 1000}, {CpuMilli: 1000, MemoryBytes: 1 << 30, Gpu: min(offer.GetSize().GetGpu(), 1)}}
		for _, size := range sizes {
			proto.Merge(size, asked)
		}
	}
	var refusal error
	for _, offer.Size = range sizes {
		err := t.tryLaunch(ctx, launch, answer)
		failure := provider.FailureOf(err)
		switch {
		case failure == nil:
			return err
		case failure.WaitingHelps, failure.Scope == provider.ScopeOffer && len(t.pool.Offers) > 1:
			return nil
		}
		refusal = cmp.Or(refusal, err)
	}
	return refusal
}

// tryLaunch adds the description of the launch to the answer, and the provider's warnings.
func (t *trial) tryLaunch(ctx context.Context, launch *volleyv1.Launch, answer *volleyv1.TryPoolResponse) (err error) {
	launch.Id = newLaunchID()
	request := newRequest(t.endpoint, launch, t.pool.Settings.GetProvider(), t.pool.Settings.GetScaling())
	request.Token = "token-of-a-trial"
	answer.Description, err = t.provider.Describe(ctx, request)
	if err == nil && !t.dryRun {
		err = t.provider.Try(ctx, request)
	}
	if advisor, ok := t.provider.(provider.Advisor); ok && err == nil {
		answer.Findings = append(answer.Findings, advisor.WarnOf(ctx, request)...)
	}
	return err
}
