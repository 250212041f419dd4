// SPDX-License-Identifier: Apache-2.0

package awsstack

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/volley-batch/volley/internal/aws/awsid"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Invoker runs an operation of AWS Batch, with its request and response in JSON.
type Invoker func(ctx context.Context, operation string, request []byte) ([]byte, error)

// batchAPI is an Invoker with values in place of JSON, and the services for rules.
type batchAPI struct {
	awsid.Scope
	invoke    Invoker
	schedules volleyv1.ScheduleServiceClient
	receivers volleyv1.NotifyServiceClient
}

// callAndDecode runs an operation and decodes its response.
func (a batchAPI) callAndDecode(ctx context.Context, operation string, request object, response any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	if body, err = a.invoke(ctx, operation, body); err != nil {
		return err
	}
	if err := json.Unmarshal(body, response); err != nil {
		return fmt.Errorf("read the response to %s: %w", operation, err)
	}
	return nil
}

// callOperation runs an operation whose response does not matter.
func (a batchAPI) callOperation(ctx context.Context, operation string, request object) error {
	return a.callAndDecode(ctx, operation, request, &struct{}{})
}

// describeOne returns the first of the list that an operation answers with, or nil.
func (a batchAPI) describeOne(ctx context.Context, operation string, request object, list string) (object, error) {
	var response object
	if err := a.callAndDecode(ctx, operation, request, &response); err != nil {
		return nil, err
	}
	if items, _ := response[list].([]any); len(items) > 0 {
		first, _ := items[0].(object)
		return first, nil
	}
	return nil, nil
}

// revision is what is needed here of a revision of a job definition.
type revision struct {
	Revision int64  `json:"revision"`
	Status   string `json:"status"`
	Tags     object `json:"tags"`
}

// describeRevision returns nil if there is no such revision.
func (a batchAPI) describeRevision(ctx context.Context, name string, revision int64) (object, error) {
	return a.describeOne(ctx, "DescribeJobDefinitions", object{"jobDefinitions": []string{a.revisionARN(name, revision)}}, "jobDefinitions")
}

// listRevisions returns all revisions of a job definition, in no particular order.
func (a batchAPI) listRevisions(ctx context.Context, name string) ([]revision, error) {
	var all []revision
	for request := (object{"jobDefinitionName": name}); ; {
		var page struct {
			JobDefinitions []revision `json:"jobDefinitions"`
			NextToken      string     `json:"nextToken"`
		}
		if err := a.callAndDecode(ctx, "DescribeJobDefinitions", request, &page); err != nil {
			return nil, err
		}
		if all = append(all, page.JobDefinitions...); page.NextToken == "" {
			return all, nil
		}
		request["nextToken"] = page.NextToken
	}
}

func (a batchAPI) revisionARN(name string, revision int64) string {
	return a.ARN(awsid.JobDefinition, fmt.Sprintf("%s:%d", name, revision))
}

// changeTags removes tags and then adds tags.
func (a batchAPI) changeTags(ctx context.Context, arn string, add object, remove []string) error {
	if len(remove) > 0 {
		if err := a.callOperation(ctx, "UntagResource", object{"resourceArn": arn, "tagKeys": remove}); err != nil {
			return err
		}
	}
	if len(add) > 0 {
		return a.callOperation(ctx, "TagResource", object{"resourceArn": arn, "tags": add})
	}
	return nil
}
