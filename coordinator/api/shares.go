// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/scheduler"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/pki"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// shareService manages weights, quotas and the policy of sharing. It copies the known fields of
// requests, so that unknown ones do not reach the journal.
type shareService struct {
	volleyv1.UnimplementedShareServiceServer

	engine Engine
}

// GetUsage implements ShareService.
func (s *shareService) GetUsage(ctx context.Context, req *volleyv1.GetUsageRequest) (*volleyv1.GetUsageResponse, error) {
	return readUsage(ctx, s.engine, req)
}

// ListShares implements ShareService.
func (s *shareService) ListShares(ctx context.Context, _ *volleyv1.ListSharesRequest) (*volleyv1.ListSharesResponse, error) {
	out := &volleyv1.ListSharesResponse{}
	if err := s.engine.View(ctx, func(st *state.State) {
		out.Shares, out.Weights = scheduler.ShareInfos(st), st.ShareSettings().Weights()
	}); err != nil {
		return nil, request.ToStatus(err)
	}
	listed := map[state.Subject]bool{}
	for _, info := range out.GetShares() {
		listed[state.UserSubject(info.GetUser())], listed[state.GroupSubject(info.GetGroup())] = true, true
	}
	for _, w := range out.GetWeights() {
		of := state.Subject{Kind: w.GetSubject().GetKind(), Name: w.GetSubject().GetName()}
		switch {
		case listed[of]:
		case of.Kind == volleyv1.SubjectKind_SUBJECT_KIND_GROUP:
			out.Shares = append(out.Shares, &volleyv1.ShareInfo{Group: of.Name, WeightMicro: w.GetWeightMicro()})
		default:
			out.Shares = append(out.Shares, &volleyv1.ShareInfo{User: of.Name, WeightMicro: w.GetWeightMicro()})
		}
	}
	return out, nil
}

// PutShare implements ShareService.
func (s *shareService) PutShare(ctx context.Context, req *volleyv1.PutShareRequest) (*volleyv1.PutShareResponse, error) {
	subject, err := checkWeightSubject("share.subject", req.GetShare().GetSubject())
	if err != nil {
		return nil, err
	}
	share := &volleyv1.Share{Subject: subject, WeightMicro: req.GetShare().GetWeightMicro()}
	if w := share.GetWeightMicro(); w < state.MinWeight || w > state.MaxWeight {
		return nil, request.Invalid("share.weight_micro %d is not in [%d, %d]: a weight is 0.001 to 10000", w, state.MinWeight, uint64(state.MaxWeight))
	}
	if _, err := s.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_SharePut{SharePut: share}}); err != nil {
		return nil, request.ToStatus(err)
	}
	return &volleyv1.PutShareResponse{Share: share}, nil
}

// DeleteShare implements ShareService.
func (s *shareService) DeleteShare(ctx context.Context, req *volleyv1.DeleteShareRequest) (*volleyv1.DeleteShareResponse, error) {
	subject, err := checkWeightSubject("subject", req.GetSubject())
	if err != nil {
		return nil, err
	}
	if _, err := s.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_SharePut{SharePut: &volleyv1.Share{Subject: subject}}}); err != nil {
		return nil, request.ToStatus(err)
	}
	return &volleyv1.DeleteShareResponse{}, nil
}

// ListQuotas implements ShareService.
func (s *shareService) ListQuotas(ctx context.Context, _ *volleyv1.ListQuotasRequest) (*volleyv1.ListQuotasResponse, error) {
	out := &volleyv1.ListQuotasResponse{}
	if err := s.engine.View(ctx, func(st *state.State) { out.Quotas = st.Quotas().List() }); err != nil {
		return nil, request.ToStatus(err)
	}
	return out, nil
}

// PutQuota implements ShareService.
func (s *shareService) PutQuota(ctx context.Context, req *volleyv1.PutQuotaRequest) (*volleyv1.PutQuotaResponse, error) {
	q := req.GetQuota()
	subject, err := checkSubject("quota.subject", q.GetSubject())
	if err != nil {
		return nil, err
	}
	update, err := parseUpdateFields(q, req.GetUpdateFields(), "subject", "set_by", "set_at")
	if err != nil {
		return nil, err
	}
	if len(update) == 0 && boundsNothing(q) {
		return nil, request.Invalid("quota bounds nothing: set cpu_milli, gpu_milli, tasks or jobs, or remove it with DeleteQuota")
	}
	who, err := request.CallerOf(ctx)
	if err != nil {
		return nil, err
	}
	of := state.Subject{Kind: subject.GetKind(), Name: subject.GetName()}
	q = &volleyv1.Quota{Subject: subject, CpuMilli: q.CpuMilli, GpuMilli: q.GpuMilli, Tasks: q.Tasks, Jobs: q.Jobs}
	e, out := &journalv1.Entry{Op: &journalv1.Entry_QuotaPut{QuotaPut: q}}, &volleyv1.PutQuotaResponse{}
	err = doWithViews(ctx, s.engine, e, engine.Views{
		Before: func(st *state.State) error {
			update.keepOthers(q, st.Quotas().Own(of))
			if q.Subject, q.SetBy, q.SetAt = subject, who.User, e.GetTimeMs(); boundsNothing(q) {
				e.Op = &journalv1.Entry_QuotaDelete{QuotaDelete: subject}
			}
			return nil
		},
		After: func(st *state.State, _ state.Result) { out.Quota = st.Quotas().Own(of) }, // equal bounds keep who set them first
	})
	if err != nil && !errors.Is(err, state.ErrNotFound) { // there was none to remove
		return nil, request.ToStatus(err)
	}
	return out, nil
}

func boundsNothing(q *volleyv1.Quota) bool {
	return q.CpuMilli == nil && q.GpuMilli == nil && q.Tasks == nil && q.Jobs == nil
}

// DeleteQuota implements ShareService.
func (s *shareService) DeleteQuota(ctx context.Context, req *volleyv1.DeleteQuotaRequest) (*volleyv1.DeleteQuotaResponse, error) {
	subject, err := checkSubject("subject", req.GetSubject())
	if err != nil {
		return nil, err
	}
	if _, err := s.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_QuotaDelete{QuotaDelete: subject}}); err != nil {
		return nil, request.ToStatus(err)
	}
	return &volleyv1.DeleteQuotaResponse{}, nil
}

// GetSharePolicy implements ShareService.
func (s *shareService) GetSharePolicy(ctx context.Context, _ *volleyv1.GetSharePolicyRequest) (*volleyv1.GetSharePolicyResponse, error) {
	out := &volleyv1.GetSharePolicyResponse{Policy: &volleyv1.SharePolicy{}}
	if err := s.engine.View(ctx, func(st *state.State) { proto.Merge(out.GetPolicy(), st.ShareSettings().Policy()) }); err != nil {
		return nil, request.ToStatus(err)
	}
	return out, nil
}

// PutSharePolicy implements ShareService.
func (s *shareService) PutSharePolicy(ctx context.Context, req *volleyv1.PutSharePolicyRequest) (*volleyv1.PutSharePolicyResponse, error) {
	if err := checkSharePolicy(req.GetPolicy()); err != nil {
		return nil, err
	}
	p := proto.CloneOf(req.GetPolicy())
	p.ProtoReflect().SetUnknown(nil)
	p.ReclaimPools = slices.Compact(slices.Sorted(slices.Values(p.GetReclaimPools())))
	update, err := parseUpdateFields(p, req.GetUpdateFields())
	if err != nil {
		return nil, err
	}
	if err := doWithViews(ctx, s.engine, &journalv1.Entry{Op: &journalv1.Entry_SharePolicyPut{SharePolicyPut: p}}, engine.Views{Before: func(st *state.State) error {
		update.keepOthers(p, st.ShareSettings().Policy())
		return nil
	}}); err != nil {
		return nil, request.ToStatus(err)
	}
	return &volleyv1.PutSharePolicyResponse{Policy: p}, nil
}

// Bounds of a SharePolicy.
const (
	maxComputeReservation = 99
	maxReclaimPools       = 1000
	// maxPreemptionMS is a leap year; more is a mistake in the unit.
	maxPreemptionMS = 366 * 24 * 3600 * 1000
)

func checkSharePolicy(p *volleyv1.SharePolicy) error {
	switch half := p.GetHalfLifeMs(); {
	case p == nil:
		return request.Invalid("policy is missing: an empty one has the defaults")
	case half != 0 && (half < state.MinHalfLife || half > state.MaxHalfLife):
		return request.Invalid("policy.half_life_ms %d is not in [%d, %d], one minute to seven days, nor 0 for the default", half, state.MinHalfLife, state.MaxHalfLife)
	case p.GetComputeReservation() > maxComputeReservation:
		return request.Invalid("policy.compute_reservation %d is not in [0, %d]", p.GetComputeReservation(), maxComputeReservation)
	case p.GetMaxLostMs() < 0 || p.GetMaxLostMs() > maxPreemptionMS:
		return request.Invalid("policy.max_lost_ms %d is not in [0, %d], up to a year", p.GetMaxLostMs(), int64(maxPreemptionMS))
	case p.GetMinRunMs() < 0 || p.GetMinRunMs() > maxPreemptionMS:
		return request.Invalid("policy.min_run_ms %d is not in [0, %d], up to a year", p.GetMinRunMs(), int64(maxPreemptionMS))
	case p.GetLostBudgetMilli() > 1000:
		return request.Invalid("policy.lost_budget_milli %d is not in [0, 1000]", p.GetLostBudgetMilli())
	case len(p.GetReclaimPools()) > maxReclaimPools:
		return request.Invalid("policy.reclaim_pools has %d entries, at most %d are allowed", len(p.GetReclaimPools()), maxReclaimPools)
	}
	for i, pool := range p.GetReclaimPools() {
		if err := pki.CheckName("pool", pool); err != nil && pool != "*" {
			return request.Invalid(`policy.reclaim_pools[%d]: %v; or "*" for all nodes`, i, err)
		}
	}
	return nil
}

// checkSubject validates the subject in a field of a request, and returns a copy.
func checkSubject(field string, m *volleyv1.Subject) (*volleyv1.Subject, error) {
	of := state.Subject{Kind: m.GetKind(), Name: m.GetName()}
	var err error
	switch kind := of.Kind; {
	case kind < volleyv1.SubjectKind_SUBJECT_KIND_USER || kind > volleyv1.SubjectKind_SUBJECT_KIND_QUEUE:
		return nil, request.Invalid("%s.kind %d: want a user, a group or a queue", field, kind)
	case of.Name == state.DefaultSubject:
	case kind == volleyv1.SubjectKind_SUBJECT_KIND_USER:
		err = checkUserName(of.Name)
	case kind == volleyv1.SubjectKind_SUBJECT_KIND_GROUP:
		err = pki.CheckGroup(of.Name)
	default:
		err = pki.CheckName("queue", of.Name)
	}
	if err != nil {
		return nil, request.Invalid(`%s.name: %v; or "*" for the default`, field, err)
	}
	return of.Proto(), nil
}

// checkWeightSubject is checkSubject for a weight, which no queue has, and which may be for a prefix.
func checkWeightSubject(field string, m *volleyv1.Subject) (*volleyv1.Subject, error) {
	if m.GetKind() == volleyv1.SubjectKind_SUBJECT_KIND_QUEUE {
		return nil, request.Invalid("%s: queue %q: queues have tiers, not weights: see `volley queue set --tier`", field, request.Clip(m.GetName()))
	}
	name := m.GetName()
	if len(name) > 1 {
		name = strings.TrimSuffix(name, "*")
	}
	if name == state.DefaultSubject {
		name = m.GetName() // "**" is no prefix
	}
	subject, err := checkSubject(field, &volleyv1.Subject{Kind: m.GetKind(), Name: name})
	if err != nil {
		return nil, err
	}
	subject.Name = m.GetName()
	return subject, nil
}

// maxUserName is the longest name of a user in a setting, in bytes.
const maxUserName = 128

// checkUserName accepts more than certificates do: with a token, users have the names of their
// accounts, such as ann@example.org.
func checkUserName(name string) error {
	if name == "" || len(name) > maxUserName || name[0] == '@' || strings.ContainsFunc(name, func(r rune) bool {
		return !unicode.IsGraphic(r) || unicode.IsSpace(r) || r == unicode.ReplacementChar || r == '*' || r == ','
	}) {
		return fmt.Errorf("user %q: 1 to %d bytes that can be printed, without spaces, ',' and '*', not beginning with '@'", request.Clip(name), maxUserName)
	}
	return nil
}
