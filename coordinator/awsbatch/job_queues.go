// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/job/builtin"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// queueOperations are the operations on job queues.
type queueOperations struct{ api *clients }

func (o queueOperations) operations() map[string]operation {
	return map[string]operation{
		"CreateJobQueue":    jsonOperation(o.createJobQueue),
		"UpdateJobQueue":    jsonOperation(o.updateJobQueue),
		"DeleteJobQueue":    jsonOperation(o.deleteJobQueue),
		"DescribeJobQueues": jsonOperation(o.describeJobQueues),
	}
}

// queueSettings is the aws_json of a queue.
type queueSettings struct {
	// SchedulingPolicy is a name. Empty: first in, first out.
	SchedulingPolicy string `json:"schedulingPolicy,omitzero"`
	Type             string `json:"jobQueueType,omitzero"`
	// These two are as the client has sent them, with names for ARNs. They are
	// given back as long as they agree with the queue's pools and timeouts.
	Order            []environmentOrder `json:"computeEnvironmentOrder,omitzero"`
	TimeLimitActions []timeLimitAction  `json:"jobStateTimeLimitActions,omitzero"`
	// Others are the members that Volley does not know.
	Others jsonObject `json:"others,omitzero"`
}

func queueSettingsOf(q *volleyv1.Queue) queueSettings {
	var s queueSettings
	if json.Unmarshal([]byte(q.GetAwsJson()), &s) != nil {
		return queueSettings{}
	}
	return s
}

type environmentOrder struct {
	Order       int32  `json:"order"`
	Environment string `json:"computeEnvironment"`
	others      jsonObject
}

func (e *environmentOrder) UnmarshalJSON(data []byte) error {
	type plain environmentOrder
	return unmarshalWithOthers(data, (*plain)(e), &e.others)
}

func (e *environmentOrder) MarshalJSON() ([]byte, error) {
	type plain environmentOrder
	return marshalWithOthers((*plain)(e), e.others)
}

type queueNames struct {
	Name string `json:"jobQueueName"`
	ARN  string `json:"jobQueueArn"`
}

// queueChange is what the requests to create and to update have in common. What is absent stays.
type queueChange struct {
	State               string             `json:"state"`
	Priority            *int32             `json:"priority"`
	SchedulingPolicyARN string             `json:"schedulingPolicyArn"`
	Order               []environmentOrder `json:"computeEnvironmentOrder"`
	ServiceOrder        []struct{}         `json:"serviceEnvironmentOrder"`
	TimeLimitActions    []timeLimitAction  `json:"jobStateTimeLimitActions"`
}

type createQueueRequest struct {
	queueChange
	Name string            `json:"jobQueueName"`
	Type string            `json:"jobQueueType"`
	Tags map[string]string `json:"tags"`
}

func (o queueOperations) createJobQueue(ctx context.Context, call *Call, request *withOthers[createQueueRequest]) (_ *queueNames, err error) {
	r := &request.known
	if err := checkResourceName("jobQueueName", r.Name); err != nil {
		return nil, err
	}
	if r.Priority == nil {
		return nil, clientError("priority is required")
	}
	var settings queueSettings
	if r.Type != "" {
		if settings.Type, err = parseEnum("jobQueueType", r.Type, "ECS", "ECS_FARGATE", "ECS_MANAGED_INSTANCES", "EKS"); err != nil {
			return nil, err
		}
	}
	if r.Order == nil {
		r.Order = []environmentOrder{}
	}
	queue := &volleyv1.Queue{Name: r.Name, NoPreempt: true, Tags: tagList(r.Tags)}
	if _, err := o.applyChange(ctx, call, queue, settings, &r.queueChange, request.others); err != nil {
		return nil, err
	}
	_, err = o.api.queues.PutQueue(ctx, &volleyv1.PutQueueRequest{Queue: queue, Mode: volleyv1.PutMode_PUT_MODE_CREATE})
	if status.Code(err) == codes.AlreadyExists {
		return nil, clientError("Object already exists: job queue %s", r.Name)
	}
	if err == nil && r.SchedulingPolicyARN != "" {
		err = applySchedulingPolicies(ctx, o.api)
	}
	if err != nil {
		return nil, err
	}
	return &queueNames{r.Name, call.ARN(awsid.JobQueue, r.Name)}, nil
}

type updateQueueRequest struct {
	queueChange
	Queue string `json:"jobQueue"`
}

func (o queueOperations) updateJobQueue(ctx context.Context, call *Call, request *withOthers[updateQueueRequest]) (*queueNames, error) {
	r := &request.known
	// What only a creation sets is ignored.
	removeFieldsOf[createQueueRequest](request.others)
	name := awsid.Name(awsid.JobQueue, r.Queue)
	queue, err := o.findQueue(ctx, name)
	if err != nil {
		return nil, err
	}
	// Terraform looks for the words "does not exist".
	missing := clientError("Job queue %.300s does not exist", call.ARN(awsid.JobQueue, name))
	if queue == nil {
		return nil, missing
	}
	settings := queueSettingsOf(queue)
	if r.SchedulingPolicyARN != "" && settings.SchedulingPolicy == "" {
		return nil, clientError("Only fairshare queues can have a scheduling policy: job queue %s was created without one", name)
	}
	fields, err := o.applyChange(ctx, call, queue, settings, &r.queueChange, request.others)
	if err == nil && len(fields) > 0 {
		_, err = o.api.queues.PutQueue(ctx, &volleyv1.PutQueueRequest{Queue: queue, UpdateFields: fields, Mode: volleyv1.PutMode_PUT_MODE_UPDATE})
	}
	if status.Code(err) == codes.NotFound {
		return nil, missing
	}
	if err == nil && r.SchedulingPolicyARN != "" {
		err = applySchedulingPolicies(ctx, o.api)
	}
	if err != nil {
		return nil, err
	}
	return &queueNames{name, call.ARN(awsid.JobQueue, name)}, nil
}

// applyChange checks c and writes it into q, which has the settings s. It returns the names of the fields that it has set.
func (o queueOperations) applyChange(ctx context.Context, call *Call, q *volleyv1.Queue, s queueSettings, c *queueChange, others jsonObject) (fields []string, err error) {
	if len(c.ServiceOrder) > 0 {
		return nil, clientError("Volley does not support serviceEnvironmentOrder: it runs no SageMaker jobs")
	}
	if c.State != "" {
		if q.Disabled, err = parseDisabled(c.State); err != nil {
			return nil, err
		}
		fields = append(fields, "disabled")
	}
	if c.Priority != nil {
		if *c.Priority < 0 {
			return nil, clientError("priority is %d: it must not be negative", *c.Priority)
		}
		// A priority of AWS stops nothing that runs. A queue that preempts already goes on doing so.
		q.NoPreempt = q.GetNoPreempt() || q.GetTier() == 0
		q.Tier = *c.Priority
		fields = append(fields, "tier", "no_preempt")
	}
	if c.Order != nil {
		if s.Order, err = o.checkOrder(ctx, call, c.Order); err != nil {
			return nil, err
		}
		q.Pools = poolsInOrder(s.Order)
		fields = append(fields, "pools")
	}
	if c.TimeLimitActions != nil {
		if q.BlockedTimeouts, err = blockedTimeouts(c.TimeLimitActions); err != nil {
			return nil, err
		}
		s.TimeLimitActions = c.TimeLimitActions
		fields = append(fields, "blocked_timeouts")
	}
	if c.SchedulingPolicyARN != "" {
		policy, err := findSchedulingPolicy(ctx, o.api, c.SchedulingPolicyARN)
		if err != nil {
			return nil, err
		}
		s.SchedulingPolicy = policy.name
	}
	if c.Order != nil || c.TimeLimitActions != nil || c.SchedulingPolicyARN != "" || len(others) > 0 {
		s.Others = replaceMembers(s.Others, others)
		q.AwsJson, err = jsonText(s)
		fields = append(fields, "aws_json")
	}
	return fields, err
}

// checkOrder returns order with names for ARNs.
func (o queueOperations) checkOrder(ctx context.Context, call *Call, order []environmentOrder) ([]environmentOrder, error) {
	if len(order) == 0 {
		return nil, clientError("computeEnvironmentOrder must have at least one compute environment; %q has all nodes", builtin.Pool)
	}
	pools, err := listPools(ctx, o.api)
	if err != nil {
		return nil, err
	}
	var named []environmentOrder
	for _, e := range order {
		name := awsid.Name(awsid.ComputeEnvironment, e.Environment)
		if findPool(pools, name) == nil {
			return nil, noSuchEnvironment(call, name)
		}
		if slices.ContainsFunc(named, func(earlier environmentOrder) bool { return earlier.Environment == name }) {
			return nil, clientError("computeEnvironmentOrder has the compute environment %s twice", name)
		}
		named = append(named, environmentOrder{e.Order, name, e.others})
	}
	return named, nil
}

func poolsInOrder(order []environmentOrder) []string {
	var pools []string
	for _, e := range slices.SortedStableFunc(slices.Values(order), func(a, b environmentOrder) int { return cmp.Compare(a.Order, b.Order) }) {
		pools = append(pools, e.Environment)
	}
	return pools
}

type deleteQueueRequest struct {
	Queue string `json:"jobQueue"`
}

// deleteJobQueue succeeds for a queue that does not exist, so that it can be repeated. The jobs go
// first: if that fails halfway, the queue is still there for the next call.
func (o queueOperations) deleteJobQueue(ctx context.Context, _ *Call, r *deleteQueueRequest) (none struct{}, err error) {
	name := awsid.Name(awsid.JobQueue, r.Queue)
	queue, err := o.findQueue(ctx, name)
	switch {
	case err != nil:
		return none, err
	case queue == nil:
		// An earlier call may have failed at its last step.
		return none, applySchedulingPolicies(ctx, o.api)
	case name == builtin.Queue:
		return none, clientError("Cannot delete, job queue %s is built in", name)
	case !queue.GetDisabled():
		return none, clientError("Cannot delete an enabled job queue, set the state to DISABLED first: %s", name)
	}
	// This changes nothing. It fails for who may not delete the queue, before any job is terminated.
	_, err = o.api.queues.PutQueue(ctx, &volleyv1.PutQueueRequest{Queue: queue, UpdateFields: []string{"disabled"}, Mode: volleyv1.PutMode_PUT_MODE_UPDATE})
	if err == nil {
		err = o.terminateJobs(ctx, name)
	}
	if err == nil {
		_, err = o.api.queues.DeleteQueue(ctx, &volleyv1.DeleteQueueRequest{Name: name})
	}
	if err != nil && status.Code(err) != codes.NotFound {
		return none, err
	}
	return none, applySchedulingPolicies(ctx, o.api)
}

// concurrentTerminations lets the calls of a page of jobs share writes to the journal.
const concurrentTerminations = 64

// terminateJobs ends the unfinished jobs of a queue, the newest first, since they may depend on older ones.
func (o queueOperations) terminateJobs(ctx context.Context, queue string) error {
	list := &volleyv1.ListJobsRequest{Queue: queue, PageSize: 1000, States: []volleyv1.JobState{
		volleyv1.JobState_JOB_STATE_SUBMITTED, volleyv1.JobState_JOB_STATE_PENDING, volleyv1.JobState_JOB_STATE_RUNNABLE,
		volleyv1.JobState_JOB_STATE_STARTING, volleyv1.JobState_JOB_STATE_RUNNING,
	}}
	for {
		page, err := o.api.jobs.ListJobs(ctx, list)
		if err != nil {
			return err
		}
		var calls errgroup.Group
		calls.SetLimit(concurrentTerminations)
		for _, job := range page.GetJobs() {
			calls.Go(func() error {
				_, err := o.api.jobs.TerminateJob(ctx, &volleyv1.TerminateJobRequest{JobId: job.GetId(), Reason: "JobQueue deleted"})
				if status.Code(err) == codes.NotFound {
					return nil
				}
				return err
			})
		}
		if err := calls.Wait(); err != nil || page.GetNextPageToken() == "" {
			return err
		}
		list.PageToken = page.GetNextPageToken()
	}
}

type describeQueuesRequest struct {
	pageRequest
	Queues []string `json:"jobQueues"`
}

type describeQueuesResponse struct {
	Queues    []withOthers[queueDetail] `json:"jobQueues"`
	NextToken string                    `json:"nextToken,omitempty"`
}

type queueDetail struct {
	queueNames
	State               string             `json:"state"`
	SchedulingPolicyARN string             `json:"schedulingPolicyArn,omitempty"`
	Status              string             `json:"status"`
	StatusReason        string             `json:"statusReason"`
	Priority            int32              `json:"priority"`
	Order               []environmentOrder `json:"computeEnvironmentOrder"`
	Type                string             `json:"jobQueueType"`
	Tags                map[string]string  `json:"tags"`
	TimeLimitActions    []timeLimitAction  `json:"jobStateTimeLimitActions"`
}

func (o queueOperations) describeJobQueues(ctx context.Context, call *Call, r *describeQueuesRequest) (*describeQueuesResponse, error) {
	queues, err := o.listQueues(ctx)
	if err != nil {
		return nil, err
	}
	nameOf := (*volleyv1.Queue).GetName
	page, token, err := pageByKey(selectNamed(queues, nameOf, awsid.JobQueue, r.Queues), nameOf, r.pageRequest)
	if err != nil {
		return nil, err
	}
	response := &describeQueuesResponse{Queues: []withOthers[queueDetail]{}, NextToken: token}
	for _, q := range page {
		response.Queues = append(response.Queues, describeQueue(call, q))
	}
	return response, nil
}

func describeQueue(call *Call, q *volleyv1.Queue) withOthers[queueDetail] {
	s := queueSettingsOf(q)
	d := queueDetail{
		queueNames: queueNames{q.GetName(), call.ARN(awsid.JobQueue, q.GetName())},
		State:      stateText(q.GetDisabled()), Status: "VALID", StatusReason: "JobQueue Healthy",
		Priority: q.GetTier(), Order: s.Order, Type: cmp.Or(s.Type, "ECS"), Tags: tagMap(q.GetTags()),
		TimeLimitActions: describeTimeLimitActions(q.GetBlockedTimeouts(), s.TimeLimitActions),
	}
	if s.SchedulingPolicy != "" {
		d.SchedulingPolicyARN = call.ARN(awsid.SchedulingPolicy, s.SchedulingPolicy)
	}
	pools := q.GetPools()
	if len(pools) == 0 {
		pools = []string{builtin.Pool}
	}
	if !slices.Equal(poolsInOrder(d.Order), pools) {
		d.Order = nil
		for i, pool := range pools {
			d.Order = append(d.Order, environmentOrder{Order: int32(i + 1), Environment: pool})
		}
	}
	for i, e := range d.Order {
		d.Order[i].Environment = call.ARN(awsid.ComputeEnvironment, e.Environment)
	}
	return withOthers[queueDetail]{d, s.Others}
}

// listQueues returns the queues that exist for clients of AWS, sorted by name: those with settings, and the built-in one.
func (o queueOperations) listQueues(ctx context.Context) ([]*volleyv1.Queue, error) {
	r, err := o.api.queues.ListQueues(ctx, &volleyv1.ListQueuesRequest{})
	if err != nil {
		return nil, err
	}
	var queues []*volleyv1.Queue
	for _, info := range r.GetQueues() {
		if info.GetConfigured() {
			queues = append(queues, info.GetQueue())
		}
	}
	i, found := slices.BinarySearchFunc(queues, builtin.Queue, func(q *volleyv1.Queue, name string) int { return strings.Compare(q.GetName(), name) })
	if !found {
		queues = slices.Insert(queues, i, &volleyv1.Queue{Name: builtin.Queue})
	}
	return queues, nil
}

// findQueue returns nil if there is no such queue.
func (o queueOperations) findQueue(ctx context.Context, name string) (*volleyv1.Queue, error) {
	if name == "" {
		return nil, clientError("jobQueue is required")
	}
	queues, err := o.listQueues(ctx)
	if i := slices.IndexFunc(queues, func(q *volleyv1.Queue) bool { return q.GetName() == name }); i >= 0 {
		return queues[i], nil
	}
	return nil, err
}
