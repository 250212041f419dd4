// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"slices"
	"strings"
	"unicode"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/jobspec"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// poolService manages the settings of pools.
type poolService struct {
	volleyv1.UnimplementedPoolServiceServer

	engine Engine
}

const (
	// maxPoolNodes bounds Pool.nodes, and maxPoolNodeBytes each of them.
	maxPoolNodes     = 10_000
	maxPoolNodeBytes = 256
)

// PutPool implements PoolService.
func (s *poolService) PutPool(ctx context.Context, req *volleyv1.PutPoolRequest) (*volleyv1.PutPoolResponse, error) {
	p, err := checkedPool(req.GetPool())
	if err != nil {
		return nil, err
	}
	update, err := parseUpdateFields(p, req.GetUpdateFields(), "name")
	if err != nil {
		return nil, err
	}
	name, out := p.GetName(), &volleyv1.PutPoolResponse{}
	if err := doWithViews(ctx, s.engine, &journalv1.Entry{Op: &journalv1.Entry_PoolPut{PoolPut: p}}, engine.Views{
		Before: func(st *state.State) error {
			old := st.Pools().Get(name)
			update.keepOthers(p, old.Settings())
			return checkPutMode(req.GetMode(), "pool", name, old.Configured() || name == state.BuiltInPool)
		},
		After: func(st *state.State, _ state.Result) { out.Pool = st.Pools().Get(name).Settings() },
	}); err != nil {
		return nil, request.ToStatus(err)
	}
	return out, nil
}

// checkedPool validates a pool and copies its known fields, so that unknown ones do not reach the journal.
func checkedPool(p *volleyv1.Pool) (*volleyv1.Pool, error) {
	if err := checkSettingName("pool.name", p.GetName()); err != nil {
		return nil, err
	}
	if n := len(p.GetNodes()); n > maxPoolNodes {
		return nil, request.Invalid("pool.nodes has %d entries, at most %d are allowed: use a final '*', or labels", n, maxPoolNodes)
	}
	for i, node := range p.GetNodes() {
		if node == "" || len(node) > maxPoolNodeBytes || strings.Contains(strings.TrimSuffix(node, "*"), "*") || strings.ContainsFunc(node, unicode.IsControl) {
			return nil, request.Invalid("pool.nodes[%d] %q: want the name of a node, of at most %d bytes; a '*' may only be last", i, request.Clip(node), maxPoolNodeBytes)
		}
	}
	if err := jobspec.CheckLabelList("pool.node_labels", p.GetNodeLabels()); err != nil {
		return nil, err
	}
	tags, err := checkedTags("pool", p.GetTags(), p.GetAwsJson())
	if err != nil {
		return nil, err
	}
	out := &volleyv1.Pool{
		Name: p.GetName(), Disabled: p.GetDisabled(), MaxCpuMilli: p.MaxCpuMilli, MaxGpuMilli: p.MaxGpuMilli,
		Nodes: slices.Compact(slices.Sorted(slices.Values(p.GetNodes()))), Tags: tags, AwsJson: p.GetAwsJson(),
	}
	for _, l := range p.GetNodeLabels() {
		out.NodeLabels = append(out.NodeLabels, &volleyv1.Label{Key: l.GetKey(), Value: l.GetValue()})
	}
	return out, nil
}

// ListPools implements PoolService.
func (s *poolService) ListPools(ctx context.Context, _ *volleyv1.ListPoolsRequest) (*volleyv1.ListPoolsResponse, error) {
	out := &volleyv1.ListPoolsResponse{}
	if err := s.engine.View(ctx, func(st *state.State) { out.Pools = st.Pools().List() }); err != nil {
		return nil, request.ToStatus(err)
	}
	return out, nil
}

// DeletePool implements PoolService.
func (s *poolService) DeletePool(ctx context.Context, req *volleyv1.DeletePoolRequest) (*volleyv1.DeletePoolResponse, error) {
	if err := checkSettingName("name", req.GetName()); err != nil {
		return nil, err
	}
	if _, err := s.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_PoolDelete{PoolDelete: req.GetName()}}); err != nil {
		return nil, request.ToStatus(err)
	}
	return &volleyv1.DeletePoolResponse{}, nil
}
