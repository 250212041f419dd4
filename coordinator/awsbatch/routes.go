// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text"
)

const (
	tagsPath         = "/v1/tags/"
	logsTargetPrefix = "Logs_20140328."
)

// batchOperations are those of AWS Batch at POST /v1/NAME, with the name in lower case.
var batchOperations = []string{
	"DescribeJobs", "SubmitJob", "ListJobs", "CancelJob", "TerminateJob", "CancelJobs", "TerminateJobs",
	"RegisterJobDefinition", "DescribeJobDefinitions", "DeregisterJobDefinition",
	"CreateJobQueue", "DescribeJobQueues", "UpdateJobQueue", "DeleteJobQueue", "GetJobQueueSnapshot",
	"CreateComputeEnvironment", "DescribeComputeEnvironments", "UpdateComputeEnvironment", "DeleteComputeEnvironment",
	"CreateSchedulingPolicy", "DescribeSchedulingPolicies", "ListSchedulingPolicies", "UpdateSchedulingPolicy", "DeleteSchedulingPolicy",
	"CreateConsumableResource", "DescribeConsumableResource", "ListConsumableResources", "UpdateConsumableResource", "DeleteConsumableResource",
	"ListJobsByConsumableResource",
}

var sageMakerOperations = []string{
	"CreateServiceEnvironment", "DescribeServiceEnvironments", "UpdateServiceEnvironment", "DeleteServiceEnvironment",
	"SubmitServiceJob", "DescribeServiceJob", "ListServiceJobs", "TerminateServiceJob", "TerminateServiceJobs", "UpdateServiceJob",
	"CreateQuotaShare", "DescribeQuotaShare", "ListQuotaShares", "UpdateQuotaShare", "DeleteQuotaShare",
}

var logsOperations = []string{"GetLogEvents", "FilterLogEvents", "DescribeLogStreams", "DescribeLogGroups"}

// routeBatch returns the operation of a request to AWS Batch, and the JSON that [Service.Invoke] takes.
func routeBatch(r *http.Request, body []byte) (name string, request []byte, _ error) {
	if arn, ok := strings.CutPrefix(r.URL.Path, tagsPath); ok {
		return routeTags(r, arn, body)
	}
	if last, ok := strings.CutPrefix(r.URL.Path, "/v1/"); ok && r.Method == http.MethodPost {
		isNamed := func(name string) bool { return strings.EqualFold(name, last) }
		if i := slices.IndexFunc(batchOperations, isNamed); i >= 0 {
			return batchOperations[i], body, nil
		}
		if i := slices.IndexFunc(sageMakerOperations, isNamed); i >= 0 {
			return "", nil, clientError("Volley does not support %s: it is for SageMaker service jobs; use SubmitJob, with scheduling policies to share a queue", sageMakerOperations[i])
		}
	}
	return "", nil, unknownRoute(r)
}

func unknownRoute(r *http.Request) error {
	return clientError("Volley knows no operation of AWS Batch at %s %q", text.Clip(r.Method, 20), text.Clip(r.URL.Path, 200))
}

func routeTags(r *http.Request, arn string, body []byte) (name string, request []byte, err error) {
	members := map[string]any{"resourceArn": arn}
	switch r.Method {
	case http.MethodGet:
		name = "ListTagsForResource"
	case http.MethodPost:
		var sent struct {
			Tags json.RawMessage `json:"tags"`
		}
		if len(bytes.TrimSpace(body)) > 0 {
			if err := json.Unmarshal(body, &sent); err != nil {
				return "", nil, badJSON(err)
			}
		}
		name, members["tags"] = "TagResource", sent.Tags
	case http.MethodDelete:
		query, err := url.ParseQuery(r.URL.RawQuery)
		if err != nil {
			return "", nil, clientError("the query is malformed: %v", err)
		}
		name, members["tagKeys"] = "UntagResource", query["tagKeys"]
	default:
		return "", nil, unknownRoute(r)
	}
	request, err = json.Marshal(members)
	return name, request, err
}

// routeLogs returns the operation of a request to CloudWatch Logs.
func routeLogs(r *http.Request) (string, error) {
	name, ok := strings.CutPrefix(r.Header.Get("X-Amz-Target"), logsTargetPrefix)
	if !ok || r.Method != http.MethodPost || !slices.Contains(logsOperations, name) {
		return "", &Error{Status: http.StatusBadRequest, Code: "UnknownOperationException", Message: fmt.Sprintf(
			"Volley does not support the operation %q of CloudWatch Logs: it has %s, for the output of jobs", text.Clip(name, 200), strings.Join(logsOperations, ", "))}
	}
	return name, nil
}

// commandsForServices has what Volley offers in place of other services, by their names in signatures.
var commandsForServices = map[string]string{
	"cloudformation": "aws apply TEMPLATE", "ecr": "image load", "events": "events --follow -o aws",
	"secretsmanager": "aws set", "ssm": "aws set", "iam": "aws key create",
}

// refuseService answers a request to a service that Volley is not. It has come here through AWS_ENDPOINT_URL.
func refuseService(service string) *Error {
	e := &Error{Status: http.StatusBadRequest, Code: "UnsupportedOperation", Message: fmt.Sprintf(
		"Volley serves AWS Batch, CloudWatch Logs and STS, and not %s: set AWS_ENDPOINT_URL_%s to a server that does",
		service, strings.ToUpper(strings.ReplaceAll(service, "-", "_")))}
	if command, ok := commandsForServices[service]; ok {
		e.Message += ", or use `volley " + command + "`"
	}
	if service == "s3" {
		// The answer to HEAD has only its status, and 400 makes boto3 look for the bucket in another region.
		e.Status, e.Code = http.StatusNotImplemented, "NotImplemented"
	}
	return e
}
