// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/job/definition"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// tagOperations are those on the tags of any resource.
type tagOperations struct{ api *clients }

func (o tagOperations) operations() map[string]operation {
	return map[string]operation{
		"TagResource":         jsonOperation(o.tagResource),
		"UntagResource":       jsonOperation(o.untagResource),
		"ListTagsForResource": jsonOperation(o.listTagsForResource),
	}
}

type tagRequest struct {
	ARN  string            `json:"resourceArn"`
	Tags map[string]string `json:"tags"`
	Keys []string          `json:"tagKeys"`
}

type listTagsResponse struct {
	Tags map[string]string `json:"tags"`
}

func (o tagOperations) tagResource(ctx context.Context, call *Call, r *tagRequest) (none struct{}, err error) {
	if len(r.Tags) == 0 {
		return none, clientError("tags must have at least one entry")
	}
	return none, o.changeTags(ctx, call, r.ARN, tagList(r.Tags), nil)
}

func (o tagOperations) untagResource(ctx context.Context, call *Call, r *tagRequest) (none struct{}, err error) {
	if len(r.Keys) == 0 {
		return none, clientError("tagKeys must have at least one entry")
	}
	return none, o.changeTags(ctx, call, r.ARN, nil, r.Keys)
}

func (o tagOperations) changeTags(ctx context.Context, call *Call, arn string, add []*volleyv1.Tag, removeKeys []string) error {
	kind, name, err := resourceOfARN(call, arn)
	if err != nil {
		return err
	}
	_, err = o.api.tags.ChangeTags(ctx, &volleyv1.ChangeTagsRequest{Kind: kind, Name: name, Add: add, RemoveKeys: removeKeys})
	if status.Code(err) == codes.NotFound {
		return noSuchResource(arn)
	}
	return err
}

func (o tagOperations) listTagsForResource(ctx context.Context, call *Call, r *tagRequest) (*listTagsResponse, error) {
	kind, name, err := resourceOfARN(call, r.ARN)
	if err != nil {
		return nil, err
	}
	tags, found, err := o.tagsOf(ctx, kind, name)
	if err == nil && !found {
		err = noSuchResource(r.ARN)
	}
	return &listTagsResponse{Tags: tagMap(tags)}, err
}

// tagsOf reads each kind by its own call, because whoever may read a resource may read its tags.
func (o tagOperations) tagsOf(ctx context.Context, kind volleyv1.ResourceKind, name string) (tags []*volleyv1.Tag, found bool, _ error) {
	switch kind {
	case volleyv1.ResourceKind_RESOURCE_KIND_JOB:
		r, err := o.api.jobs.DescribeJobs(ctx, &volleyv1.DescribeJobsRequest{JobIds: []string{name}})
		if len(r.GetJobs()) == 0 {
			return nil, false, err
		}
		return r.GetJobs()[0].GetJob().GetTags(), true, nil
	case volleyv1.ResourceKind_RESOURCE_KIND_DEFINITION:
		d, err := getDefinition(ctx, o.api, name)
		return d.GetTags(), d != nil, err
	case volleyv1.ResourceKind_RESOURCE_KIND_QUEUE:
		q, err := queueOperations(o).findQueue(ctx, name)
		return q.GetTags(), q != nil, err
	case volleyv1.ResourceKind_RESOURCE_KIND_POOL:
		pools, err := listPools(ctx, o.api)
		p := findPool(pools, name)
		return p.GetPool().GetTags(), p != nil, err
	case volleyv1.ResourceKind_RESOURCE_KIND_LIMIT:
		r, err := o.api.limits.ListLimits(ctx, &volleyv1.ListLimitsRequest{})
		i := slices.IndexFunc(r.GetLimits(), func(l *volleyv1.LimitInfo) bool { return l.GetLimit().GetName() == name })
		if i < 0 {
			return nil, false, err
		}
		return r.GetLimits()[i].GetLimit().GetTags(), true, nil
	default:
		r, err := o.api.aws.ListAwsRecords(ctx, &volleyv1.ListAwsRecordsRequest{Kind: kind, Name: name})
		if len(r.GetRecords()) == 0 {
			return nil, false, err
		}
		return r.GetRecords()[0].GetTags(), true, nil
	}
}

// resourceOfARN returns what an ARN stands for, as TagService names it.
func resourceOfARN(call *Call, arn string) (volleyv1.ResourceKind, string, error) {
	kind, name, ok := awsid.ParseARN(arn)
	switch {
	case !ok || name == "":
	case kind == awsid.Job && strings.ContainsAny(name, ":#"):
		return 0, "", clientError("Tagging is not supported for the children of array and multi-node jobs: use the ARN of the parent, not %.300s", arn)
	case kind == awsid.Job:
		if id, ok := awsid.ParseJobID(call.JobPrefix, name); ok {
			return volleyv1.ResourceKind_RESOURCE_KIND_JOB, id, nil
		}
		return 0, "", noSuchResource(arn)
	case kind == awsid.JobDefinition:
		if _, revision, ok := definition.ParseID(name); !ok || revision == 0 {
			return 0, "", clientError("The ARN %.300s must end with the revision of the job definition: each has its own tags", arn)
		}
		return volleyv1.ResourceKind_RESOURCE_KIND_DEFINITION, name, nil
	case kind == awsid.JobQueue:
		return volleyv1.ResourceKind_RESOURCE_KIND_QUEUE, name, nil
	case kind == awsid.ComputeEnvironment:
		return volleyv1.ResourceKind_RESOURCE_KIND_POOL, name, nil
	case kind == awsid.ConsumableResource:
		return volleyv1.ResourceKind_RESOURCE_KIND_LIMIT, limitName(name), nil
	case kind == awsid.SchedulingPolicy:
		return volleyv1.ResourceKind_RESOURCE_KIND_SCHEDULING_POLICY, name, nil
	}
	return 0, "", clientError("resourceArn %.300q is not the ARN of a job, job definition, job queue, compute environment, scheduling policy or consumable resource", arn)
}

func noSuchResource(arn string) *Error { return clientError("Resource %.300s does not exist", arn) }
