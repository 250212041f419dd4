// SPDX-License-Identifier: Apache-2.0

package awsstack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/job/builtin"
)

const typePrefix = "AWS::Batch::"

// resourceType says how one type of resource is managed. Job definitions have revisions in place of the functions.
type resourceType struct {
	// shape is the type without typePrefix.
	shape string
	// nativeName takes the place of shape for what Volley makes of a rule. It is in no template.
	nativeName string
	kind       awsid.Kind
	// nameProperty and arnAttribute are spelled as in a template.
	nameProperty, arnAttribute string
	// builtIn is the name of one that cannot be deleted.
	builtIn string

	// describe returns nil if there is none of that name.
	describe func(ctx context.Context, api batchAPI, name string) (object, error)
	create   func(ctx context.Context, api batchAPI, name string, request object) error
	// checkUpdate may be nil. It refuses what CloudFormation would do by replacing the resource.
	checkUpdate func(live, request object) error
	update      func(ctx context.Context, api batchAPI, name string, live, request object) error
	remove      func(ctx context.Context, api batchAPI, name string, live object) error
}

// resourceTypes are in an order in which each may use those before it by their names.
var resourceTypes = []*resourceType{
	{
		shape: "SchedulingPolicy", kind: awsid.SchedulingPolicy, nameProperty: "Name", arnAttribute: "Arn",
		describe: describePolicy, create: createBy("CreateSchedulingPolicy"), update: updatePolicy, remove: removePolicy,
	},
	{
		shape: "ConsumableResource", kind: awsid.ConsumableResource, nameProperty: "ConsumableResourceName", arnAttribute: "ConsumableResourceArn",
		describe: describeConsumable, create: createBy("CreateConsumableResource"), checkUpdate: checkSame("resourceType"), update: updateConsumable, remove: removeConsumable,
	},
	{
		shape: "ComputeEnvironment", kind: awsid.ComputeEnvironment, nameProperty: "ComputeEnvironmentName", arnAttribute: "ComputeEnvironmentArn", builtIn: builtin.Pool,
		describe: describeEnvironment, create: createEnvironment, checkUpdate: checkSame("type"), update: updateEnvironment, remove: disableAndRemove("ComputeEnvironment", "computeEnvironment"),
	},
	{
		shape: "JobQueue", kind: awsid.JobQueue, nameProperty: "JobQueueName", arnAttribute: "JobQueueArn", builtIn: builtin.Queue,
		describe: describeQueue, create: createBy("CreateJobQueue"), checkUpdate: checkQueueUpdate, update: updateQueue, remove: disableAndRemove("JobQueue", "jobQueue"),
	},
	{shape: "JobDefinition", kind: awsid.JobDefinition, nameProperty: "JobDefinitionName", arnAttribute: "JobDefinitionArn"},
}

// typeRank returns the index of a type in resourceTypes, or -1 for one that is left out.
func typeRank(name string) int {
	return slices.IndexFunc(resourceTypes, func(t *resourceType) bool { return typePrefix+t.shape == name })
}

// ownedTypes are all that a stack can own, each after those that it uses.
func ownedTypes() []*resourceType {
	return append(slices.Clip(resourceTypes), receiverType, scheduleType)
}

// ownedRank returns the index of a type in ownedTypes, or -1.
func ownedRank(name string) int {
	return slices.IndexFunc(ownedTypes(), func(t *resourceType) bool { return t.typeName() == name })
}

func (t *resourceType) typeName() string { return cmp.Or(t.nativeName, typePrefix+t.shape) }

// noun is such as "job queue".
func (t *resourceType) noun() string { return strings.ReplaceAll(string(t.kind), "-", " ") }

func createBy(operation string) func(context.Context, batchAPI, string, object) error {
	return func(ctx context.Context, api batchAPI, _ string, request object) error {
		return api.callOperation(ctx, operation, request)
	}
}

const replaceHint = "give it another name, or another logical id if it has no name, so that it is replaced"

func checkSame(member string) func(live, request object) error {
	return func(live, request object) error {
		was, _ := live[member].(string)
		if is, given := request[member].(string); given && !strings.EqualFold(was, is) {
			return fmt.Errorf("its %s cannot change from %s to %.40q: %s", member, was, is, replaceHint)
		}
		return nil
	}
}

// withDefaults returns an update that has the members of request, and those of defaults that request lacks.
func withDefaults(request, defaults object) object {
	maps.Copy(defaults, request)
	return defaults
}

// disableAndRemove deletes what must be disabled first. What cannot be deleted is enabled again, since it is in use.
func disableAndRemove(shape, nameMember string) func(context.Context, batchAPI, string, object) error {
	return func(ctx context.Context, api batchAPI, name string, live object) error {
		if err := api.callOperation(ctx, "Update"+shape, object{nameMember: name, "state": "DISABLED"}); err != nil {
			return err
		}
		err := api.callOperation(ctx, "Delete"+shape, object{nameMember: name})
		if err != nil && live["state"] == "ENABLED" {
			err = errors.Join(err, api.callOperation(ctx, "Update"+shape, object{nameMember: name, "state": "ENABLED"}))
		}
		return err
	}
}

func describePolicy(ctx context.Context, api batchAPI, name string) (object, error) {
	return api.describeOne(ctx, "DescribeSchedulingPolicies", object{"arns": []string{api.ARN(awsid.SchedulingPolicy, name)}}, "schedulingPolicies")
}

func updatePolicy(ctx context.Context, api batchAPI, name string, _, request object) error {
	return api.callOperation(ctx, "UpdateSchedulingPolicy", withDefaults(request, object{"arn": api.ARN(awsid.SchedulingPolicy, name), "fairsharePolicy": object{}}))
}

func removePolicy(ctx context.Context, api batchAPI, name string, _ object) error {
	return api.callOperation(ctx, "DeleteSchedulingPolicy", object{"arn": api.ARN(awsid.SchedulingPolicy, name)})
}

func describeConsumable(ctx context.Context, api batchAPI, name string) (live object, err error) {
	err = api.callAndDecode(ctx, "DescribeConsumableResource", object{"consumableResource": name}, &live)
	// AWS Batch has one code for all errors of clients.
	if err != nil && strings.Contains(err.Error(), "does not exist") {
		return nil, nil
	}
	return live, err
}

func updateConsumable(ctx context.Context, api batchAPI, name string, _, request object) error {
	return api.callOperation(ctx, "UpdateConsumableResource", object{"consumableResource": name, "operation": "SET", "quantity": request["totalQuantity"]})
}

func removeConsumable(ctx context.Context, api batchAPI, name string, _ object) error {
	return api.callOperation(ctx, "DeleteConsumableResource", object{"consumableResource": name})
}

func describeEnvironment(ctx context.Context, api batchAPI, name string) (object, error) {
	return api.describeOne(ctx, "DescribeComputeEnvironments", object{"computeEnvironments": []string{name}}, "computeEnvironments")
}

func createEnvironment(ctx context.Context, api batchAPI, name string, request object) error {
	if err := api.callOperation(ctx, "CreateComputeEnvironment", request); err != nil || request["updatePolicy"] == nil {
		return err
	}
	return api.callOperation(ctx, "UpdateComputeEnvironment", object{"computeEnvironment": name, "updatePolicy": request["updatePolicy"]})
}

// updateEnvironment empties the settings that have left the template, since an update keeps those that it does not name.
func updateEnvironment(ctx context.Context, api batchAPI, name string, live, request object) error {
	update := withDefaults(request, object{"computeEnvironment": name, "state": "ENABLED"})
	for _, member := range []string{"serviceRole", "context", "updatePolicy", "unmanagedvCpus", "ecsSettings"} {
		if live[member] != nil && update[member] == nil {
			update[member] = emptyLike(live[member])
		}
	}
	if wanted, ok := request["computeResources"].(object); ok {
		old, _ := live["computeResources"].(object)
		empty := object{}
		for member, value := range old {
			if member != "type" && member != "maxvCpus" {
				empty[member] = emptyLike(value)
			}
		}
		update["computeResources"] = withDefaults(wanted, empty)
	}
	return api.callOperation(ctx, "UpdateComputeEnvironment", update)
}

func emptyLike(v any) any {
	switch v.(type) {
	case object:
		return object{}
	case []any:
		return []any{}
	case float64:
		return 0
	case bool:
		return false
	}
	return ""
}

func describeQueue(ctx context.Context, api batchAPI, name string) (object, error) {
	return api.describeOne(ctx, "DescribeJobQueues", object{"jobQueues": []string{name}}, "jobQueues")
}

func checkQueueUpdate(live, request object) error {
	was, _ := live["schedulingPolicyArn"].(string)
	if is, _ := request["schedulingPolicyArn"].(string); (was == "") != (is == "") {
		return errors.New("a queue can change its scheduling policy, but neither get nor lose one: " + replaceHint)
	}
	return nil
}

func updateQueue(ctx context.Context, api batchAPI, name string, _, request object) error {
	return api.callOperation(ctx, "UpdateJobQueue", withDefaults(request, object{"jobQueue": name, "state": "ENABLED", "jobStateTimeLimitActions": []any{}}))
}
