// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/job/definition"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var definitionNameRE = lazyregexp.New(`^[a-zA-Z0-9][a-zA-Z0-9_-]{0,127}$`)

const (
	statusActive   = "ACTIVE"
	statusInactive = "INACTIVE"
)

// definitionOperations are those on job definitions. Definition.aws_json is the jobProperties of one.
type definitionOperations struct{ api *clients }

func (o definitionOperations) operations() map[string]operation {
	return map[string]operation{
		"RegisterJobDefinition":   jsonOperation(o.registerJobDefinition),
		"DescribeJobDefinitions":  jsonOperation(o.describeJobDefinitions),
		"DeregisterJobDefinition": jsonOperation(o.deregisterJobDefinition),
		"CheckJobDefinition":      jsonOperation(checkJobDefinition),
	}
}

type registerDefinitionRequest struct {
	jobProperties
	Name       string            `json:"jobDefinitionName"`
	Parameters map[string]string `json:"parameters"`
	Tags       map[string]string `json:"tags"`
}

type definitionNames struct {
	Name     string `json:"jobDefinitionName"`
	ARN      string `json:"jobDefinitionArn"`
	Revision uint32 `json:"revision"`
	// Warnings is Volley's own member, in the response to a registration.
	Warnings []string `json:"warnings,omitzero"`
}

func namesOfDefinition(call *Call, d *volleyv1.Definition) definitionNames {
	return definitionNames{Name: d.GetName(), ARN: call.ARN(awsid.JobDefinition, definition.ID(d)), Revision: d.GetRevision()}
}

func (o definitionOperations) registerJobDefinition(ctx context.Context, call *Call, r *registerDefinitionRequest) (names definitionNames, err error) {
	if !definitionNameRE.MatchString(r.Name) {
		return names, clientError("Job definition name should match valid pattern: %.200q must have 1 to 128 letters, digits, '-' and '_', and begin with a letter or digit", r.Name)
	}
	spec, err := r.jobSpec(call, r.Name)
	if err != nil {
		return names, err
	}
	response, err := o.api.definitions.RegisterDefinition(ctx, &volleyv1.RegisterDefinitionRequest{Definition: &volleyv1.Definition{
		Name: r.Name, Spec: spec, Parameters: definition.List(r.Parameters), Tags: tagList(r.Tags), AwsJson: string(mustMarshal(&r.jobProperties)),
	}})
	names = namesOfDefinition(call, response.GetDefinition())
	names.Warnings = finding.Sentences(r.warnings(call))
	return names, err
}

// checkJobDefinition is Volley's own operation for stacks, and has no route. It returns warnings.
func checkJobDefinition(_ context.Context, call *Call, p *jobProperties) ([]*volleyv1.Finding, error) {
	return p.warnings(call), nil
}

type deregisterDefinitionRequest struct {
	Definition string `json:"jobDefinition"`
}

// deregisterJobDefinition accepts a revision that does not exist: clients repeat it as clean-up, and it may have been purged.
func (o definitionOperations) deregisterJobDefinition(ctx context.Context, _ *Call, r *deregisterDefinitionRequest) (none struct{}, err error) {
	id := awsid.Name(awsid.JobDefinition, r.Definition)
	if _, revision, ok := definition.ParseID(id); !ok || revision == 0 {
		return none, clientError("jobDefinition %.300q must be name:revision, or an ARN with a revision", r.Definition)
	}
	if _, err = o.api.definitions.DeregisterDefinition(ctx, &volleyv1.DeregisterDefinitionRequest{Definition: id}); status.Code(err) == codes.NotFound {
		return none, nil
	}
	return none, err
}

type describeDefinitionsRequest struct {
	pageRequest
	Definitions []string `json:"jobDefinitions"`
	Name        string   `json:"jobDefinitionName"`
	Status      string   `json:"status"`
}

type describeDefinitionsResponse struct {
	Definitions []definitionDetail `json:"jobDefinitions"`
	NextToken   string             `json:"nextToken,omitzero"`
}

type definitionDetail struct {
	definitionNames
	jobProperties
	Status        string            `json:"status"`
	Parameters    map[string]string `json:"parameters"`
	Tags          map[string]string `json:"tags"`
	Orchestration string            `json:"containerOrchestrationType"`
}

func (o definitionOperations) describeJobDefinitions(ctx context.Context, call *Call, r *describeDefinitionsRequest) (_ *describeDefinitionsResponse, err error) {
	if r.Status != "" && r.Status != statusActive && r.Status != statusInactive {
		return nil, clientError("status %.40q must be ACTIVE or INACTIVE", r.Status)
	}
	r.Name = awsid.Name(awsid.JobDefinition, r.Name)
	if name, revision, ok := definition.ParseID(r.Name); ok && revision != 0 && len(r.Definitions) == 0 {
		r.Definitions, r.Name = []string{r.Name}, name
	}
	out := &describeDefinitionsResponse{Definitions: []definitionDetail{}}
	var found []*volleyv1.Definition
	if len(r.Definitions) > 0 {
		found, out.NextToken, err = o.getAll(ctx, r)
	} else {
		found, out.NextToken, err = o.listPage(ctx, r)
	}
	for _, d := range found {
		out.Definitions = append(out.Definitions, describeDefinition(call, d))
	}
	return out, err
}

// getAll returns a page of the definitions that the request names, in its order. Unknown ones are left out.
func (o definitionOperations) getAll(ctx context.Context, r *describeDefinitionsRequest) (found []*volleyv1.Definition, nextToken string, err error) {
	if len(r.Definitions) > maxPageSize {
		return nil, "", clientError("Maximum number of job definitions supported is %d", maxPageSize)
	}
	position := map[string]string{} // by id, in a form that sorts
	for i, nameOrARN := range r.Definitions {
		d, err := getDefinition(ctx, o.api, awsid.Name(awsid.JobDefinition, nameOrARN))
		if err != nil {
			return nil, "", err
		}
		if d != nil && position[definition.ID(d)] == "" && (r.Name == "" || d.GetName() == r.Name) && (r.Status == "" || definitionStatus(d) == r.Status) {
			found, position[definition.ID(d)] = append(found, d), string(rune(i))
		}
	}
	return pageByKey(found, func(d *volleyv1.Definition) string { return position[definition.ID(d)] }, r.pageRequest)
}

// getDefinition returns NAME:REVISION, or the active revision that NAME means; nil if there is none.
func getDefinition(ctx context.Context, api *clients, id string) (*volleyv1.Definition, error) {
	r, err := api.definitions.GetDefinition(ctx, &volleyv1.GetDefinitionRequest{Definition: id})
	if code := status.Code(err); code == codes.NotFound || code == codes.InvalidArgument {
		err = nil
	}
	return r.GetDefinition(), err
}

// A nextToken is one of these, which names the order, and the native token.
const (
	ascendingToken      = "r"
	newestActiveToken   = "a"
	newestInactiveToken = "i"
)

// listPage lists by name and ascending revision, as moto does. But if the revisions of one name need several
// pages, the active ones come first and the newest first, because Nextflow reads only page one.
func (o definitionOperations) listPage(ctx context.Context, r *describeDefinitionsRequest) (found []*volleyv1.Definition, nextToken string, err error) {
	size := maxPageSize
	if r.MaxResults != nil {
		if size = *r.MaxResults; size < 1 || size > maxPageSize {
			return nil, "", clientError("maxResults is %d: it must be between 1 and %d", size, maxPageSize)
		}
	}
	order, token := ascendingToken, ""
	if r.NextToken != "" {
		order, token = r.NextToken[:1], r.NextToken[1:]
	}
	found, nextToken, err = o.listInOrder(ctx, r, order, token, size)
	if r.NextToken == "" && r.Name != "" && nextToken != "" {
		if order = newestActiveToken; r.Status == statusInactive {
			order = newestInactiveToken
		}
		found, nextToken, err = o.listInOrder(ctx, r, order, "", size)
	}
	if err != nil || order != newestActiveToken || r.Status != "" || nextToken != "" {
		return found, nextToken, err
	}
	rest, nextToken, err := o.listInOrder(ctx, r, newestInactiveToken, "", max(size-len(found), 1))
	if len(found) == size && len(rest) > 0 {
		return found, newestInactiveToken, err
	}
	return append(found, rest...), nextToken, err
}

func (o definitionOperations) listInOrder(ctx context.Context, r *describeDefinitionsRequest, order, token string, size int) ([]*volleyv1.Definition, string, error) {
	request := &volleyv1.ListDefinitionsRequest{Name: r.Name, PageSize: int32(size), PageToken: token, NewestFirst: order != ascendingToken}
	if request.GetNewestFirst() {
		request.Active = new(order == newestActiveToken)
	} else if r.Status != "" {
		request.Active = new(r.Status == statusActive)
	}
	response, err := o.api.definitions.ListDefinitions(ctx, request)
	switch {
	case status.Code(err) == codes.InvalidArgument, !strings.Contains(ascendingToken+newestActiveToken+newestInactiveToken, order):
		return nil, "", clientError("Invalid nextToken: start again without one")
	case response.GetNextPageToken() == "":
		return response.GetDefinitions(), "", err
	}
	return response.GetDefinitions(), order + response.GetNextPageToken(), nil
}

func definitionStatus(d *volleyv1.Definition) string {
	if d.GetDeregisteredAt() != 0 {
		return statusInactive
	}
	return statusActive
}

func describeDefinition(call *Call, d *volleyv1.Definition) definitionDetail {
	out := definitionDetail{
		definitionNames: namesOfDefinition(call, d), Status: definitionStatus(d),
		Parameters: definition.Merge(d.GetParameters(), nil), Tags: tagMap(d.GetTags()), Orchestration: "ECS",
	}
	p := &out.jobProperties
	if json.Unmarshal([]byte(d.GetAwsJson()), p) != nil { // it is from a job file
		*p = *propertiesOfSpec(call, d.GetSpec())
	}
	p.fillDefaults()
	if slices.ContainsFunc(p.allRanges(), func(r nodeRange) bool { return r.EksProperties != nil }) {
		out.Orchestration = "EKS"
	}
	return out
}
