// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/jobspec"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/job/tags"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// awsRecordService manages what AWS Batch has and Volley has no counterpart of.
type awsRecordService struct{ engine Engine }

const maxAwsRecordBytes = 1 << 20

func checkAwsRecordKind(field string, kind volleyv1.ResourceKind) error {
	if kind != volleyv1.ResourceKind_RESOURCE_KIND_SCHEDULING_POLICY && kind != volleyv1.ResourceKind_RESOURCE_KIND_STACK {
		return request.Invalid("%s %v: want RESOURCE_KIND_SCHEDULING_POLICY or RESOURCE_KIND_STACK", field, kind)
	}
	return nil
}

func checkAwsRecord(in *volleyv1.AwsRecord) error {
	if err := checkAwsRecordKind("record.kind", in.GetKind()); err != nil {
		return err
	}
	switch {
	case !jobspec.NameRE.MatchString(in.GetName()):
		return request.Invalid("record.name %q: 1 to 128 letters, digits, '-', '_' and '.', beginning with a letter or digit", request.Clip(in.GetName()))
	case len(in.GetJson()) > maxAwsRecordBytes:
		return request.Invalid("record.json has %d bytes, at most %d are allowed", len(in.GetJson()), maxAwsRecordBytes)
	case !json.Valid([]byte(in.GetJson())):
		return request.Invalid("record.json %q is not JSON", request.Clip(in.GetJson()))
	}
	if err := tags.Check(in.GetTags()); err != nil {
		return request.Invalid("record.%v", err)
	}
	return nil
}

// PutAwsRecord implements AwsService.
func (s *awsRecordService) PutAwsRecord(ctx context.Context, req *volleyv1.PutAwsRecordRequest) (*volleyv1.PutAwsRecordResponse, error) {
	in := req.GetRecord()
	if err := checkAwsRecord(in); err != nil {
		return nil, err
	}
	r := &volleyv1.AwsRecord{Kind: in.GetKind(), Name: in.GetName(), Json: in.GetJson(), Tags: tags.Sorted(in.GetTags())}
	return &volleyv1.PutAwsRecordResponse{}, request.ToStatus(doWithViews(ctx, s.engine, &journalv1.Entry{Op: &journalv1.Entry_AwsRecordPut{AwsRecordPut: r}}, engine.Views{Before: func(st *state.State) error {
		switch old, mode := st.Aws().Record(r.GetKind(), r.GetName()), req.GetMode(); {
		case mode == volleyv1.PutMode_PUT_MODE_CREATE && old != nil:
			return fmt.Errorf("%s: %w", state.AwsRecordName(r.GetKind(), r.GetName()), state.ErrExists)
		case mode == volleyv1.PutMode_PUT_MODE_UPDATE && old == nil:
			return fmt.Errorf("%s: %w", state.AwsRecordName(r.GetKind(), r.GetName()), state.ErrNotFound)
		case mode == volleyv1.PutMode_PUT_MODE_UPDATE:
			r.Tags = old.GetTags()
		}
		return nil
	}}))
}

// ListAwsRecords implements AwsService.
func (s *awsRecordService) ListAwsRecords(ctx context.Context, req *volleyv1.ListAwsRecordsRequest) (*volleyv1.ListAwsRecordsResponse, error) {
	if err := checkAwsRecordKind("kind", req.GetKind()); err != nil {
		return nil, err
	}
	out := &volleyv1.ListAwsRecordsResponse{}
	if err := s.engine.View(ctx, func(st *state.State) {
		if req.GetName() == "" {
			out.Records = st.Aws().Records(req.GetKind())
		} else if r := st.Aws().Record(req.GetKind(), req.GetName()); r != nil {
			out.Records = []*volleyv1.AwsRecord{r}
		}
	}); err != nil {
		return nil, request.ToStatus(err)
	}
	return out, nil
}

// DeleteAwsRecord implements AwsService.
func (s *awsRecordService) DeleteAwsRecord(ctx context.Context, req *volleyv1.DeleteAwsRecordRequest) (*volleyv1.DeleteAwsRecordResponse, error) {
	if err := checkAwsRecordKind("kind", req.GetKind()); err != nil {
		return nil, err
	}
	r := &volleyv1.AwsRecord{Kind: req.GetKind(), Name: request.Clip(req.GetName())}
	if _, err := s.engine.Do(ctx, &journalv1.Entry{Op: &journalv1.Entry_AwsRecordDelete{AwsRecordDelete: r}}); err != nil {
		return nil, request.ToStatus(err)
	}
	return &volleyv1.DeleteAwsRecordResponse{}, nil
}
