// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	replenishable    = "REPLENISHABLE"
	nonReplenishable = "NON_REPLENISHABLE"
	// An update is recognized by its clientToken for tokenLife, as at AWS, unless maxRememberedUpdates others
	// have followed: SDKs make up a token for every call.
	tokenLife            = 8 * time.Hour
	maxRememberedUpdates = 200
)

// consumableSettings is the aws_json of a limit.
type consumableSettings struct {
	// Name is that of the resource, see limitName.
	Name string `json:"name,omitempty"`
	// CreatedAt is in Unix milliseconds.
	CreatedAt int64 `json:"createdAt,omitempty"`
	// Updates are the latest with a clientToken, the oldest first.
	Updates []rememberedUpdate `json:"updates,omitempty"`
}

type rememberedUpdate struct {
	// Request is a hash of the token and the payload.
	Request string `json:"r"`
	AtMS    int64  `json:"at"`
	Total   int64  `json:"total"`
}

// consumable is a limit with a concurrency, as a consumable resource.
type consumable struct {
	name     string
	info     *volleyv1.LimitInfo
	settings consumableSettings
}

func newConsumable(info *volleyv1.LimitInfo) consumable {
	c := consumable{name: info.GetLimit().GetName(), info: info}
	if json.Unmarshal([]byte(info.GetLimit().GetAwsJson()), &c.settings) == nil && limitName(c.settings.Name) == c.name {
		c.name = c.settings.Name
	}
	return c
}

func (c consumable) summary(call *Call) consumableSummary {
	s := consumableSummary{
		consumableNames: consumableNamesOf(call, c.name), ResourceType: replenishable,
		TotalQuantity: c.info.GetLimit().GetConcurrency(), InUseQuantity: render.TakenSlots(c.info),
	}
	if c.info.GetLimit().GetNonReplenishable() {
		s.ResourceType = nonReplenishable
	}
	return s
}

type consumableNames struct {
	Name string `json:"consumableResourceName"`
	ARN  string `json:"consumableResourceArn"`
}

func consumableNamesOf(call *Call, name string) consumableNames {
	return consumableNames{name, call.ARN(awsid.ConsumableResource, name)}
}

type consumableSummary struct {
	consumableNames

	TotalQuantity uint32 `json:"totalQuantity"`
	// InUseQuantity includes what is used up for good.
	InUseQuantity uint64 `json:"inUseQuantity"`
	ResourceType  string `json:"resourceType"`
}

// consumableOperations are those on consumable resources, which are the limits that have a concurrency.
type consumableOperations struct{ api *clients }

func (o consumableOperations) operations() map[string]operation {
	return map[string]operation{
		"CreateConsumableResource":     jsonOperation(o.createConsumableResource),
		"DescribeConsumableResource":   jsonOperation(o.describeConsumableResource),
		"ListConsumableResources":      jsonOperation(o.listConsumableResources),
		"UpdateConsumableResource":     jsonOperation(o.updateConsumableResource),
		"DeleteConsumableResource":     jsonOperation(o.deleteConsumableResource),
		"ListJobsByConsumableResource": jsonOperation(o.listJobs),
	}
}

// listLimits returns the resources among the named limits, or among all.
func (o consumableOperations) listLimits(ctx context.Context, names ...string) ([]consumable, error) {
	r, err := o.api.limits.ListLimits(ctx, &volleyv1.ListLimitsRequest{Names: names})
	var list []consumable
	for _, info := range r.GetLimits() {
		if render.HasConcurrency(info.GetLimit()) {
			list = append(list, newConsumable(info))
		}
	}
	return list, err
}

type consumableRequest struct {
	// Resource is a name or an ARN.
	Resource string `json:"consumableResource"`
}

// lookUp returns a list with the resource of a request, or an empty one.
func (o consumableOperations) lookUp(ctx context.Context, r consumableRequest) ([]consumable, error) {
	if r.Resource == "" {
		return nil, clientError("consumableResource is required")
	}
	return o.listLimits(ctx, limitName(awsid.Name(awsid.ConsumableResource, r.Resource)))
}

// findConsumable is lookUp for a resource that must exist.
func (o consumableOperations) findConsumable(ctx context.Context, r consumableRequest) (consumable, error) {
	list, err := o.lookUp(ctx, r)
	if err != nil {
		return consumable{}, err
	}
	if len(list) == 0 {
		return consumable{}, clientError("Consumable resource %.300s does not exist", r.Resource)
	}
	return list[0], nil
}

func checkQuantity(field string, n int64) error {
	if n < 0 || n > maxQuantity {
		return clientError("%s is %d: it must be between 0 and %d", field, n, int64(maxQuantity))
	}
	return nil
}

type createConsumableRequest struct {
	Name          string            `json:"consumableResourceName"`
	TotalQuantity int64             `json:"totalQuantity"`
	ResourceType  string            `json:"resourceType"`
	Tags          map[string]string `json:"tags"`
}

func (o consumableOperations) createConsumableResource(ctx context.Context, call *Call, r *createConsumableRequest) (none consumableNames, err error) {
	if !consumableNameRE.MatchString(r.Name) {
		return none, clientError("consumableResourceName %.200q must have 1 to 128 letters, digits, '-' and '_'", r.Name)
	}
	if err := checkQuantity("totalQuantity", r.TotalQuantity); err != nil {
		return none, err
	}
	kind, err := parseEnum("resourceType", cmp.Or(r.ResourceType, replenishable), replenishable, nonReplenishable)
	if err != nil {
		return none, err
	}
	limit := &volleyv1.Limit{
		Name: limitName(r.Name), Concurrency: uint32(r.TotalQuantity), ZeroConcurrency: true, NonReplenishable: kind == nonReplenishable, Tags: tagList(r.Tags),
	}
	if limit.AwsJson, err = jsonText(consumableSettings{Name: r.Name, CreatedAt: time.Now().UnixMilli()}); err != nil {
		return none, err
	}
	_, err = o.api.limits.PutLimit(ctx, &volleyv1.PutLimitRequest{Limit: limit, Create: true})
	if status.Code(err) == codes.AlreadyExists {
		return none, clientError("Object already exists: consumable resource or limit %s", r.Name)
	}
	return consumableNamesOf(call, r.Name), err
}

type consumableDetail struct {
	consumableSummary

	AvailableQuantity uint64            `json:"availableQuantity"`
	CreatedAt         int64             `json:"createdAt,omitempty"`
	Tags              map[string]string `json:"tags"`
}

func (o consumableOperations) describeConsumableResource(ctx context.Context, call *Call, r *consumableRequest) (*consumableDetail, error) {
	c, err := o.findConsumable(ctx, *r)
	if err != nil {
		return nil, err
	}
	return &consumableDetail{c.summary(call), render.FreeSlots(c.info), c.settings.CreatedAt, tagMap(c.info.GetLimit().GetTags())}, nil
}

// filteredRequest is embedded in the requests of both listings.
type filteredRequest struct {
	pageRequest

	Filters []struct {
		Name   string   `json:"name"`
		Values []string `json:"values"`
	} `json:"filters"`
}

// filterValues returns the values of the filters by name.
func (r *filteredRequest) filterValues(known ...string) (map[string][]string, error) {
	values := map[string][]string{}
	for _, f := range r.Filters {
		name, err := parseEnum("the name of a filter", f.Name, known...)
		if err != nil {
			return nil, err
		}
		values[name] = append(values[name], f.Values...)
	}
	return values, nil
}

// matchesAnyName reports whether there are no patterns, or one matches in any case. A final '*' stands for any suffix.
func matchesAnyName(patterns []string, name string) bool {
	return len(patterns) == 0 || slices.ContainsFunc(patterns, func(pattern string) bool {
		if prefix, ok := strings.CutSuffix(pattern, "*"); ok {
			return len(name) >= len(prefix) && strings.EqualFold(name[:len(prefix)], prefix)
		}
		return strings.EqualFold(name, pattern)
	})
}

type listConsumablesResponse struct {
	Resources []consumableSummary `json:"consumableResources"`
	NextToken string              `json:"nextToken,omitempty"`
}

func (o consumableOperations) listConsumableResources(ctx context.Context, call *Call, r *filteredRequest) (response listConsumablesResponse, err error) {
	const byName = "CONSUMABLE_RESOURCE_NAME"
	filters, err := r.filterValues(byName)
	if err != nil {
		return response, err
	}
	all, err := o.listLimits(ctx)
	if err != nil {
		return response, err
	}
	var list []consumableSummary
	for _, c := range all {
		if matchesAnyName(filters[byName], c.name) {
			list = append(list, c.summary(call))
		}
	}
	slices.SortFunc(list, func(a, b consumableSummary) int { return strings.Compare(a.Name, b.Name) })
	response.Resources, response.NextToken, err = pageByKey(list, func(s consumableSummary) string { return s.Name }, r.pageRequest)
	return response, err
}

type updateConsumableRequest struct {
	consumableRequest

	Operation   string `json:"operation"`
	Quantity    *int64 `json:"quantity"`
	ClientToken string `json:"clientToken"`
}

type updateConsumableResponse struct {
	consumableNames

	TotalQuantity int64 `json:"totalQuantity"`
}

func (o consumableOperations) updateConsumableResource(ctx context.Context, call *Call, r *updateConsumableRequest) (_ *updateConsumableResponse, err error) {
	if r.Operation, err = parseEnum("operation", cmp.Or(r.Operation, "SET"), "SET", "ADD", "REMOVE"); err != nil {
		return nil, err
	}
	if r.Quantity == nil {
		return nil, clientError("quantity is required")
	}
	if err := checkQuantity("quantity", *r.Quantity); err != nil {
		return nil, err
	}
	for { // each repetition means that another change has succeeded
		c, err := o.findConsumable(ctx, r.consumableRequest)
		if err != nil {
			return nil, err
		}
		if total, err := o.tryUpdate(ctx, c, r); status.Code(err) != codes.Aborted {
			return &updateConsumableResponse{consumableNamesOf(call, c.name), total}, err
		}
	}
}

// tryUpdate returns the new total, or ABORTED if the limit has changed since c was read. The token is stored
// with the total, so a request that is repeated after a crash counts once.
func (o consumableOperations) tryUpdate(ctx context.Context, c consumable, r *updateConsumableRequest) (total int64, err error) {
	now, settings := time.Now(), c.settings
	request := shortHash(fmt.Sprint(r.Operation, " ", *r.Quantity, " ", r.ClientToken), 8)
	settings.Updates = slices.DeleteFunc(settings.Updates, func(u rememberedUpdate) bool { return now.Sub(time.UnixMilli(u.AtMS)) > tokenLife })
	if i := slices.IndexFunc(settings.Updates, func(u rememberedUpdate) bool { return u.Request == request }); i >= 0 {
		return settings.Updates[i].Total, nil
	}
	switch total = int64(c.info.GetLimit().GetConcurrency()); r.Operation {
	case "ADD":
		total += *r.Quantity
	case "REMOVE":
		total -= *r.Quantity
	default:
		total = *r.Quantity
	}
	if err := checkQuantity("totalQuantity after this update", total); err != nil {
		return 0, err
	}
	if r.ClientToken != "" {
		settings.Updates = append(settings.Updates[max(0, len(settings.Updates)+1-maxRememberedUpdates):], rememberedUpdate{request, now.UnixMilli(), total})
	}
	limit := proto.CloneOf(c.info.GetLimit())
	limit.Concurrency, limit.ZeroConcurrency = uint32(total), true
	if limit.AwsJson, err = jsonText(settings); err != nil {
		return 0, err
	}
	_, err = o.api.limits.PutLimit(ctx, &volleyv1.PutLimitRequest{Limit: limit, Change: true, Expected: c.info.GetLimit()})
	return total, err
}

// deleteConsumableResource succeeds for a resource that is gone, so that a client may repeat it.
func (o consumableOperations) deleteConsumableResource(ctx context.Context, _ *Call, r *consumableRequest) (none struct{}, err error) {
	list, err := o.lookUp(ctx, *r)
	if err != nil || len(list) == 0 {
		return none, err
	}
	_, err = o.api.limits.DeleteLimit(ctx, &volleyv1.DeleteLimitRequest{Name: list[0].info.GetLimit().GetName()})
	switch status.Code(err) {
	case codes.NotFound:
		return none, nil
	case codes.FailedPrecondition:
		return none, clientError("Cannot delete, consumable resource %s is needed by jobs that have not ended: wait for them or terminate them; ListJobsByConsumableResource lists them", list[0].name)
	}
	return none, err
}

type consumingJobsRequest struct {
	consumableRequest
	filteredRequest
}

type consumingJob struct {
	ARN             string                       `json:"jobArn"`
	QueueARN        string                       `json:"jobQueueArn"`
	Name            string                       `json:"jobName"`
	DefinitionARN   string                       `json:"jobDefinitionArn,omitempty"`
	ShareIdentifier string                       `json:"shareIdentifier,omitempty"`
	Status          string                       `json:"jobStatus"`
	Quantity        int64                        `json:"quantity"`
	StatusReason    string                       `json:"statusReason,omitempty"`
	StartedAt       int64                        `json:"startedAt,omitempty"`
	CreatedAt       int64                        `json:"createdAt"`
	Properties      consumableResourceProperties `json:"consumableResourceProperties"`
}

type consumingJobsResponse struct {
	Jobs      []consumingJob `json:"jobs"`
	NextToken string         `json:"nextToken,omitempty"`
}

const statePrefix = "JOB_STATE_"

func (o consumableOperations) listJobs(ctx context.Context, call *Call, r *consumingJobsRequest) (*consumingJobsResponse, error) {
	const byStatus, byName = "JOB_STATUS", "JOB_NAME"
	filters, err := r.filterValues(byStatus, byName)
	if err != nil {
		return nil, err
	}
	c, err := o.findConsumable(ctx, r.consumableRequest)
	if err != nil {
		return nil, err
	}
	request := &volleyv1.ListJobsRequest{Limit: c.info.GetLimit().GetName(), AwsStates: true, IgnoreCase: true, PageSize: maxPageSize, PageToken: r.NextToken}
	if n := r.MaxResults; n != nil {
		if request.PageSize = int32(*n); *n < 1 || *n > maxPageSize {
			return nil, clientError("maxResults is %d: it must be between 1 and %d", *n, maxPageSize)
		}
	}
	for _, name := range filters[byStatus] {
		state := volleyv1.JobState_value[statePrefix+strings.ToUpper(name)]
		if state == 0 {
			return nil, clientError("JOB_STATUS %.40q must be SUBMITTED, PENDING, RUNNABLE, STARTING, RUNNING, SUCCEEDED or FAILED", name)
		}
		request.States = append(request.States, volleyv1.JobState(state))
	}
	if len(filters[byName]) == 1 { // with several names, pages may be short
		request.Name = filters[byName][0]
	}
	listed, err := o.api.jobs.ListJobs(ctx, request)
	if err != nil {
		return nil, err
	}
	var ids []string
	for _, j := range listed.GetJobs() {
		if matchesAnyName(filters[byName], j.GetName()) {
			ids = append(ids, j.GetId())
		}
	}
	jobs, err := o.describeJobs(ctx, call, ids, request.GetLimit())
	return &consumingJobsResponse{jobs, listed.GetNextPageToken()}, err
}

// describeJobs describes jobs that use a limit.
func (o consumableOperations) describeJobs(ctx context.Context, call *Call, ids []string, limit string) ([]consumingJob, error) {
	jobs := []consumingJob{}
	if len(ids) == 0 {
		return jobs, nil
	}
	r, err := o.api.jobs.DescribeJobs(ctx, &volleyv1.DescribeJobsRequest{JobIds: ids, WithSpec: true, Brief: true, WithExplanations: true})
	if err != nil {
		return nil, err
	}
	var limits []string
	for _, d := range r.GetJobs() {
		for _, use := range d.GetSpec().GetLimits() {
			limits = append(limits, use.GetName())
		}
	}
	resources, err := o.listLimits(ctx, slices.Compact(slices.Sorted(slices.Values(limits)))...)
	if err != nil {
		return nil, err
	}
	for _, d := range r.GetJobs() {
		j := d.GetJob()
		job := consumingJob{
			ARN: call.ARN(awsid.Job, awsid.JobID(call.JobPrefix, j.GetId())), QueueARN: call.ARN(awsid.JobQueue, j.GetQueue()), Name: j.GetName(),
			ShareIdentifier: j.GetShareIdentifier(), Status: strings.TrimPrefix(awsid.State(j.GetState(), j.GetArray(), true).String(), statePrefix),
			StatusReason: cmp.Or(j.GetStatusReason(), r.GetExplanations()[j.GetId()].GetReason()), StartedAt: j.GetStartedAt(), CreatedAt: j.GetCreatedAt(),
		}
		if j.GetDefinition() != "" {
			job.DefinitionARN = call.ARN(awsid.JobDefinition, j.GetDefinition())
		}
		for _, use := range d.GetSpec().GetLimits() {
			quantity := int64(max(use.GetQuantity(), 1))
			if use.GetName() == limit {
				job.Quantity = quantity
			}
			if i := slices.IndexFunc(resources, func(c consumable) bool { return c.info.GetLimit().GetName() == use.GetName() }); i >= 0 {
				list := &job.Properties.ConsumableResourceList
				*list = append(*list, consumableResourceRequirement{call.ARN(awsid.ConsumableResource, resources[i].name), &quantity})
			}
		}
		jobs = append(jobs, job)
	}
	return jobs, nil
}
