// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"context"
	"encoding/base64"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/jobspec"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/refusal"
	"github.com/volley-batch/volley/internal/job/definition"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// definitionService manages job definitions.
type definitionService struct {
	volleyv1.UnimplementedDefinitionServiceServer

	engine Engine
	blobs  *BlobService
}

// RegisterDefinition implements DefinitionService.
func (s *definitionService) RegisterDefinition(ctx context.Context, req *volleyv1.RegisterDefinitionRequest) (*volleyv1.RegisterDefinitionResponse, error) {
	who, err := request.CallerOf(ctx)
	if err != nil {
		return nil, err
	}
	d, err := jobspec.CheckDefinition(req.GetDefinition())
	if err != nil {
		return nil, err
	}
	// The spec keeps the group that it names, or none: then each job gets its submitter's.
	owner := &volleyv1.JobSpec{Group: d.GetSpec().GetGroup()}
	if err := who.ChooseGroup(owner); err != nil {
		return nil, err
	}
	d.User, d.Group, d.ByOperator = who.User, owner.GetGroup(), who.IsOperator()
	if err := s.blobs.checkInputsStored(ctx, d.GetSpec()); err != nil {
		return nil, err
	}
	out := &volleyv1.RegisterDefinitionResponse{}
	ctx = engine.WithResponse(ctx, out)
	if err := doWithViews(ctx, s.engine, &journalv1.Entry{Op: &journalv1.Entry_DefinitionRegister{DefinitionRegister: d}}, engine.Views{
		After: func(st *state.State, r state.Result) { out.Definition = st.Definitions().Get(d.GetName(), r.Revision) },
	}); err != nil {
		return nil, request.ToStatus(err)
	}
	return out, nil
}

// GetDefinition implements DefinitionService.
func (s *definitionService) GetDefinition(ctx context.Context, req *volleyv1.GetDefinitionRequest) (*volleyv1.GetDefinitionResponse, error) {
	out := &volleyv1.GetDefinitionResponse{}
	var refused error
	if err := s.engine.View(ctx, func(st *state.State) {
		out.Definition, refused = lookupDefinition(st, request.RightsOf(ctx), req.GetDefinition())
	}); err != nil || refused != nil {
		return nil, request.ToStatus(cmp.Or(err, refused))
	}
	return out, nil
}

// DeregisterDefinition implements DefinitionService.
func (s *definitionService) DeregisterDefinition(ctx context.Context, req *volleyv1.DeregisterDefinitionRequest) (*volleyv1.DeregisterDefinitionResponse, error) {
	entry := &journalv1.Entry{Op: &journalv1.Entry_DefinitionDeregister{DefinitionDeregister: req.GetDefinition()}}
	if err := doWithViews(ctx, s.engine, entry, engine.Views{Before: func(st *state.State) error {
		return checkMayChangeDefinition(st, request.RightsOf(ctx), req.GetDefinition())
	}}); err != nil {
		return nil, request.ToStatus(err)
	}
	return &volleyv1.DeregisterDefinitionResponse{}, nil
}

// ListDefinitions implements DefinitionService.
func (s *definitionService) ListDefinitions(ctx context.Context, req *volleyv1.ListDefinitionsRequest) (*volleyv1.ListDefinitionsResponse, error) {
	size, err := pageSize(req.GetPageSize())
	if err != nil {
		return nil, err
	}
	// A token is the first revision of the next page, so that it stays valid whatever is added or purged.
	order := "definitions-" + strconv.FormatBool(req.GetNewestFirst()) + "."
	name, revision := req.GetName(), uint32(0)
	if req.GetPageToken() != "" {
		token, err := base64.RawURLEncoding.DecodeString(req.GetPageToken())
		id, ours := strings.CutPrefix(string(token), order)
		var ok bool
		if name, revision, ok = definition.ParseID(id); err != nil || !ours || !ok || req.GetName() != "" && name != req.GetName() {
			return nil, refusal.WithReason(request.Invalid("page_token %q does not belong to this listing: start again without one", request.Clip(req.GetPageToken())), refusal.BadPageToken)
		}
	}
	var found []*volleyv1.Definition
	if err := s.engine.View(ctx, func(st *state.State) {
		list := st.Definitions().Ascending(req.Active, name, revision)
		if req.GetNewestFirst() {
			list = newestFirst(st.Definitions(), req.Active, name, cmp.Or(revision, math.MaxUint32))
		}
		for d := range list {
			if len(found) > size || req.GetName() != "" && d.GetName() != req.GetName() {
				break
			}
			found = append(found, d)
		}
	}); err != nil {
		return nil, request.ToStatus(err)
	}
	out, bytes := &volleyv1.ListDefinitionsResponse{}, 0
	for i, d := range found {
		if bytes += proto.Size(d); i == size || i > 0 && bytes > maxResponseBytes {
			out.NextPageToken = base64.RawURLEncoding.EncodeToString([]byte(order + definition.ID(d)))
			break
		}
		out.Definitions = append(out.Definitions, d)
	}
	return out, nil
}

// newestFirst iterates by ascending name and descending revision, beginning at those given.
func newestFirst(all *state.Definitions, active *bool, name string, revision uint32) iter.Seq[*volleyv1.Definition] {
	return func(yield func(*volleyv1.Definition) bool) {
		for more := true; more; revision = math.MaxUint32 {
			for d := range all.Descending(active, name, revision) {
				if !yield(d) {
					return
				}
			}
			more = false
			for d := range all.Ascending(active, name+"\x00", 0) {
				name, more = d.GetName(), true
				break
			}
		}
	}
}

// lookupDefinition resolves NAME:REVISION or NAME. Anybody may register a revision of any name, so a name
// prefers the revisions of those whom the caller trusts.
func lookupDefinition(st *state.State, who request.Caller, id string) (*volleyv1.Definition, error) {
	name, revision, ok := definition.ParseID(id)
	if !ok {
		return nil, request.Invalid("definition %q: want NAME or NAME:REVISION, with a number from 1", request.Clip(id))
	}
	found := st.Definitions().Get(name, revision)
	if revision == 0 {
		for d := range st.Definitions().Descending(new(true), name, math.MaxUint32) {
			if !who.Certified || d.GetByOperator() || d.GetUser() == who.User || slices.Contains(who.Groups, d.GetGroup()) {
				return d, nil
			}
			found = cmp.Or(found, d)
		}
	}
	switch {
	case found != nil:
		return found, nil
	case revision == 0 && st.Definitions().Newest(name) != 0:
		return nil, status.Errorf(codes.NotFound, "definition %q has no active revision: `volley definition ls --all %[1]s` lists the others", name)
	}
	return nil, status.Errorf(codes.NotFound, "there is no definition %q: `volley definition ls` lists them", request.Clip(id))
}

// checkMayChangeDefinition refuses all but the owner of NAME:REVISION, the leaders of its group and operators.
func checkMayChangeDefinition(st *state.State, who request.Caller, id string) error {
	if _, revision, ok := definition.ParseID(id); !ok || revision == 0 {
		return request.Invalid("definition %q: want NAME:REVISION, with a number from 1", request.Clip(id))
	}
	d, err := lookupDefinition(st, who, id)
	if err != nil || who.IsOperator() || d.GetUser() == who.User || slices.Contains(who.Leads, d.GetGroup()) {
		return err
	}
	return status.Errorf(codes.PermissionDenied, "definition %s belongs to %s: only they, the leaders of its group and operators may change it", id, cmp.Or(d.GetUser(), "an operator"))
}
