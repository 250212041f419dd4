// SPDX-License-Identifier: Apache-2.0

package awsstack

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/volley-batch/volley/internal/aws/awsid"
)

// difference is a member in which a resource is not as the template wants it.
type difference struct {
	// path is as in the API, such as "computeResources.maxvCpus". It ends at a list.
	path    string
	was, is any
}

// notCompared are the members of a description that no request has, and the tags, which change by calls of their own.
var notCompared = []string{
	"arn", "availableQuantity", "computeEnvironmentArn", "consumableResourceArn", "containerOrchestrationType", "createdAt", "ecsClusterArn",
	"inUseQuantity", "jobDefinitionArn", "jobQueueArn", "revision", "status", "statusReason", "tags", "uuid",
}

// defaults are what a description has for a member that the request has left out.
var defaults = object{"state": "ENABLED", "jobQueueType": "ECS", "resourceType": "REPLENISHABLE"}

// repaired are the members that have an effect here, and can be changed by other means than a stack.
var repaired = []string{
	"state", "priority", "computeEnvironmentOrder", "jobStateTimeLimitActions", "schedulingPolicyArn", "computeResources.maxvCpus", "totalQuantity", "fairsharePolicy",
}

// findDifferences compares the description of a resource with the request that would create it.
func findDifferences(live, request object) []difference {
	// This makes numbers and lists those of a response.
	var want object
	data, _ := json.Marshal(request) // The hash was made of the same.
	_ = json.Unmarshal(data, &want)
	live = maps.Clone(live)
	for _, member := range notCompared {
		delete(live, member)
		delete(want, member)
	}
	for member, value := range defaults {
		if want[member] == nil && live[member] != nil {
			want[member] = value
		}
	}
	return compareValues("", live, want)
}

func compareValues(path string, was, is any) (found []difference) {
	wasObject, wasIs := was.(object)
	isObject, isIs := is.(object)
	if wasIs || isIs {
		members := slices.AppendSeq(slices.Collect(maps.Keys(wasObject)), maps.Keys(isObject))
		slices.Sort(members)
		for _, member := range slices.Compact(members) {
			found = append(found, compareValues(strings.TrimPrefix(path+"."+member, "."), wasObject[member], isObject[member])...)
		}
		return found
	}
	wasList, _ := was.([]any)
	isList, _ := is.([]any)
	if normalizeValue(path, was) != normalizeValue(path, is) || !slices.EqualFunc(wasList, isList, func(a, b any) bool { return len(compareValues(path, a, b)) == 0 }) {
		return []difference{{path, was, is}}
	}
	return nil
}

// normalizeValue returns one spelling for all values that mean the same; nil for an empty one, and for a list.
func normalizeValue(path string, v any) any {
	if _, isList := v.([]any); isList || v == "" || v == false || v == 0.0 || v == "LATEST" && strings.HasSuffix(path, ".platformVersion") {
		return nil
	}
	text, isText := v.(string)
	if !isText {
		return v
	}
	switch path {
	case "state", "type", "jobQueueType", "resourceType", "computeResources.type", "jobStateTimeLimitActions.action", "jobStateTimeLimitActions.state":
		return strings.ToUpper(text)
	case "schedulingPolicyArn":
		return awsid.Name(awsid.SchedulingPolicy, text)
	case "computeEnvironmentOrder.computeEnvironment":
		return awsid.Name(awsid.ComputeEnvironment, text)
	}
	return text
}

// hasDrifted reports whether one of the differences has an effect.
func hasDrifted(found []difference) bool {
	return slices.ContainsFunc(found, func(d difference) bool {
		first, _, _ := strings.Cut(d.path, ".")
		return slices.Contains(repaired, d.path) || slices.Contains(repaired, first)
	})
}

// describeDifferences names the properties as a template does. It shows no texts but the state, since they may be secret.
func describeDifferences(found []difference, tags bool) []string {
	var texts []string
	for _, d := range found {
		members := strings.Split(d.path, ".")
		for i, member := range members {
			if member != "" && member[0] < utf8.RuneSelf {
				members[i] = strings.ToUpper(member[:1]) + member[1:]
			}
			if slices.Contains([]string{"parameters", "tags", "capacityTags", "options", "labels", "annotations", "eventPattern", "inputPathsMap"}, member) {
				break // The keys are the user's.
			}
		}
		text := strings.Join(members, ".")
		was, wasNumber := d.was.(float64)
		if is, isNumber := d.is.(float64); wasNumber && isNumber {
			text += fmt.Sprintf(" %.10g -> %.10g", was, is)
		} else if d.path == "state" {
			text += fmt.Sprintf(" %v -> %v", d.was, normalizeValue(d.path, d.is))
		}
		texts = append(texts, text)
	}
	if tags {
		texts = append(texts, "Tags")
	}
	return texts
}
