// SPDX-License-Identifier: Apache-2.0

package awsbatch_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/batch"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatchlogs"
	"github.com/aws/smithy-go"
	"google.golang.org/grpc"

	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker"
)

type logsResponse struct {
	Events []struct {
		Message, LogStreamName, EventID string
		Timestamp                       int64
	}
	NextForwardToken, NextBackwardToken, NextToken string
	LogStreams                                     []struct{ LogStreamName string }
	LogGroups                                      []struct{ LogGroupName string }
}

// texts returns the messages, or the names of the streams or groups, joined by commas.
func (r *logsResponse) texts() string {
	var texts []string
	for _, e := range r.Events {
		texts = append(texts, e.Message)
	}
	for _, s := range r.LogStreams {
		texts = append(texts, s.LogStreamName)
	}
	for _, g := range r.LogGroups {
		texts = append(texts, g.LogGroupName)
	}
	return strings.Join(texts, ",")
}

func wantLogs(h *harness, operation, request, want string) *logsResponse {
	h.t.Helper()
	r := &logsResponse{}
	if h.invokeInto(r, operation, request); r.texts() != want {
		h.t.Errorf("%s %s: %q, want %q", operation, request, r.texts(), want)
	}
	return r
}

// submitNative submits a job by Volley's own API, and returns its id there and at AWS.
func submitNative(h *harness, spec *volleyv1.JobSpec) (id, uuid string) {
	h.t.Helper()
	r, err := volleyv1.NewJobServiceClient(h.conn).SubmitJob(h.t.Context(), &volleyv1.SubmitJobRequest{Spec: spec})
	if err != nil {
		h.t.Fatal(err)
	}
	return r.GetJobId(), awsid.JobID(h.newCall().JobPrefix, r.GetJobId())
}

func awaitNative(h *harness, id string) (last *volleyv1.Job) {
	h.t.Helper()
	for j, err := range h.client.Watch(h.t.Context(), id, 0) {
		if last = j; err != nil {
			h.t.Fatal(err)
		}
	}
	return last
}

// newGate returns a shell command that blocks until open is called.
func newGate(t *testing.T) (wait string, open func()) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "open")
	return "until [ -e '" + path + "' ]; do sleep 0.02; done", func() {
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestLogsOfRunningJob(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	wait, open := newGate(t)
	id, uuid := submitNative(h, &volleyv1.JobSpec{Name: "live", Command: []string{"sh", "-c", "printf 'one\\ntw'; " + wait + "; echo o; printf bye >&2"}})
	get := func(more string) string {
		return fmt.Sprintf(`{"logGroupName": "/aws/batch/job", "logStreamName": "live/default/%s" %s}`, uuid, more)
	}
	h.wantError("GetLogEvents", get(""), "ResourceNotFoundException", "log stream does not exist")
	h.startWorker("a")
	waittest.Until(t, "the first line", func() bool {
		body, _ := h.try("GetLogEvents", get(""))
		return strings.Contains(string(body), "one")
	})
	first := wantLogs(h, "GetLogEvents", get(`, "startFromHead": true`), "one")
	token := `, "nextToken": "` + first.NextForwardToken + `"`
	if r := wantLogs(h, "GetLogEvents", get(token), ""); r.NextForwardToken != first.NextForwardToken {
		t.Errorf("the token at the end is %s, want %s", r.NextForwardToken, first.NextForwardToken)
	}
	open()
	job := awaitNative(h, id)
	wantLogs(h, "GetLogEvents", get(token), "two,bye")
	last := wantLogs(h, "GetLogEvents", get(`, "limit": 2`), "two,bye")
	again := wantLogs(h, "GetLogEvents", get(`, "nextToken": "`+last.NextBackwardToken+`"`), "one")
	if t.Failed() {
		return
	}
	at := first.Events[0].Timestamp
	if times := []int64{job.GetCreatedAt(), at, last.Events[1].Timestamp, job.GetStoppedAt() + 1}; !slices.IsSorted(times) || again.Events[0].Timestamp != at {
		t.Errorf("times are %v; the first line later has %d", times, again.Events[0].Timestamp)
	}
	wantLogs(h, "GetLogEvents", get(fmt.Sprintf(`, "startTime": %d`, at)), "one,two,bye")
	wantLogs(h, "GetLogEvents", get(fmt.Sprintf(`, "startTime": %d`, last.Events[1].Timestamp+1)), "")
	wantLogs(h, "GetLogEvents", get(fmt.Sprintf(`, "endTime": %d`, at)), "")
	wantLogs(h, "FilterLogEvents", fmt.Sprintf(`{"logGroupName": "/aws/batch/job", "startTime": %d, "endTime": %d, "filterPattern": "one"}`, at, at), "one")

	for more, text := range map[string]string{
		`, "limit": 10001`: "between 1 and 10000", `, "nextToken": "f/1"`: "nextToken is invalid", `, "startTime": -1`: "negative",
		`, "limit": "x"`: "not valid JSON", `, "logStreamName": ""`: "logStreamName is required", `, "logGroupName": ""`: "exactly one",
	} {
		h.wantError("GetLogEvents", get(more), "InvalidParameterException", text)
	}
	for _, more := range []string{`, "logGroupName": "other"`, `, "logStreamName": "other/default/` + uuid + `"`, `, "logStreamName": "live/default/` + uuid + `-attempt2"`} {
		h.wantError("GetLogEvents", get(more), "ResourceNotFoundException", "does not exist")
	}
}

func TestLogGroupsAndStreams(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.startWorker("a")
	wantLogs(h, "DescribeLogGroups", `{}`, "/aws/batch/job")
	h.invoke("RegisterJobDefinition", `{"jobDefinitionName": "def", "type": "container", "retryStrategy": {"attempts": 2}, "containerProperties": {
		"image": "host", "vcpus": 1, "memory": 64, "logConfiguration": {"logDriver": "awslogs", "options": {"awslogs-group": "/lab", "awslogs-stream-prefix": "p"}},
		"command": ["sh", "-c", "echo child$AWS_BATCH_JOB_ARRAY_INDEX try$AWS_BATCH_JOB_ATTEMPT; [ $AWS_BATCH_JOB_ARRAY_INDEX$AWS_BATCH_JOB_ATTEMPT != 11 ]"]}}`)
	var submitted struct{ JobID string }
	h.invokeInto(&submitted, "SubmitJob", `{"jobName": "j", "jobQueue": "default", "jobDefinition": "def", "arrayProperties": {"size": 2}}`)
	awaitNative(h, "j")
	stream := "p/default/" + submitted.JobID
	var child struct {
		Jobs []struct {
			Container struct{ LogStreamName string }
		}
	}
	h.invokeInto(&child, "DescribeJobs", `{"jobs": ["`+submitted.JobID+`:1"]}`)
	wantLogs(h, "GetLogEvents", `{"logGroupName": "/lab", "logStreamName": "`+child.Jobs[0].Container.LogStreamName+`"}`, "child1 try2")

	r := wantLogs(h, "DescribeLogGroups", `{"limit": 1}`, "/aws/batch/job")
	wantLogs(h, "DescribeLogGroups", `{"nextToken": "`+r.NextToken+`"}`, "/lab")
	wantLogs(h, "DescribeLogGroups", `{"logGroupNamePrefix": "/l"}`, "/lab")
	wantLogs(h, "DescribeLogGroups", `{"logGroupClass": "STANDARD", "includeLinkedAccounts": true, "accountIdentifiers": ["`+h.newCall().Account+`"]}`, "/aws/batch/job,/lab")
	wantLogs(h, "DescribeLogGroups", `{"logGroupClass": "DELIVERY"}`, "")
	wantLogs(h, "DescribeLogGroups", `{"includeLinkedAccounts": true, "accountIdentifiers": ["999999999999"]}`, "")
	h.wantError("DescribeLogGroups", `{"logGroupClass": "x"}`, "InvalidParameterException", "logGroupClass")
	h.wantError("DescribeLogGroups", `{"logGroupIdentifiers": ["/lab"], "logGroupNamePrefix": "/l"}`, "InvalidParameterException", "excludes")
	wantLogs(h, "DescribeLogStreams", `{"logGroupName": "/aws/batch/job"}`, "")
	r = wantLogs(h, "DescribeLogStreams", `{"logGroupName": "/lab", "limit": 2}`, stream+"-child0,"+stream+"-child1")
	wantLogs(h, "DescribeLogStreams", `{"logGroupName": "/lab", "nextToken": "`+r.NextToken+`"}`, stream+"-child1-attempt2")
	wantLogs(h, "DescribeLogStreams", `{"logGroupIdentifier": "arn:aws:logs:eu-west-1:123456789012:log-group:/lab:*", "descending": true, "logStreamNamePrefix": "`+stream+`-child1"}`,
		stream+"-child1-attempt2,"+stream+"-child1")

	r = wantLogs(h, "FilterLogEvents", `{"logGroupName": "/lab", "filterPattern": "child1", "limit": 1}`, "child1 try1")
	wantLogs(h, "FilterLogEvents", `{"logGroupName": "/lab", "filterPattern": "child1", "nextToken": "`+r.NextToken+`"}`, "child1 try2")
	wantLogs(h, "FilterLogEvents", `{"logGroupName": "/lab", "logStreamNames": ["`+stream+`-child0"]}`, "child0 try1")
	wantLogs(h, "FilterLogEvents", `{"logGroupName": "/lab", "startTime": 9000000000000}`, "")
	for _, operation := range []string{"FilterLogEvents", "DescribeLogStreams"} {
		h.wantError(operation, `{"logGroupName": "/none", "startTime": 1000000}`, "ResourceNotFoundException", "log group does not exist")
		h.wantError(operation, `{"logGroupName": "/lab", "nextToken": "x"}`, "InvalidParameterException", "nextToken is invalid")
	}
	h.wantError("FilterLogEvents", `{"logGroupName": "/lab", "filterPattern": "{ $.a = 1 }"}`, "InvalidParameterException", "no patterns for JSON")
	h.wantError("DescribeLogStreams", `{"logGroupName": "/lab", "orderBy": "Size"}`, "InvalidParameterException", "orderBy")
}

func TestLogsOfEndedJobsAreCompleteWhileAnotherRuns(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.startWorker("a")
	wait, open := newGate(t)
	defer open()
	_, running := submitNative(h, &volleyv1.JobSpec{Name: "long", Command: []string{"sh", "-c", wait}})
	waittest.Until(t, "the long job", func() bool {
		_, err := h.try("GetLogEvents", `{"logGroupName": "/aws/batch/job", "logStreamName": "long/default/`+running+`"}`)
		return err == nil
	})
	silent, _ := submitNative(h, &volleyv1.JobSpec{Name: "silent", Command: []string{"true"}})
	awaitNative(h, silent)
	id, uuid := submitNative(h, &volleyv1.JobSpec{Name: "j", Command: []string{"seq", "4"}})
	awaitNative(h, id)
	const group = `{"logGroupName": "/aws/batch/job"`
	r := wantLogs(h, "FilterLogEvents", group+`, "startFromHead": false, "startTime": 1704067200000, "limit": 2}`, "4,3")
	wantLogs(h, "FilterLogEvents", group+`, "startFromHead": true, "startTime": 1704067200000, "nextToken": "`+r.NextToken+`"}`, "2,1")
	h.wantError("FilterLogEvents", group+`, "startFromHead": false, "startTime": 0}`, "InvalidParameterException", "1 January 2024")
	r = wantLogs(h, "FilterLogEvents", group+`, "limit": 3}`, "1,2,3")
	wantLogs(h, "FilterLogEvents", group+`, "nextToken": "`+r.NextToken+`"}`, "4")

	var described struct {
		Jobs []struct{ StartedAt, StoppedAt int64 }
	}
	h.invokeInto(&described, "DescribeJobs", `{"jobs": ["`+uuid+`"]}`)
	job := described.Jobs[0]
	wantLogs(h, "GetLogEvents", fmt.Sprintf(`%s, "logStreamName": "j/default/%s", "startTime": %d, "endTime": %d}`, group, uuid, job.StartedAt, job.StoppedAt), "1,2,3,4")
}

func TestStrangersGetNoLogs(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.startWorker("a")
	ann, bob := newSDK(h, "ann", "submitter"), newSDK(h, "bob", "submitter")
	h.invoke("RegisterJobDefinition", `{"jobDefinitionName": "d", "type": "container", "containerProperties": {"image": "host", "vcpus": 1, "memory": 64, "command": ["echo", "secret"]}}`)
	job, err := ann.batch.SubmitJob(t.Context(), &batch.SubmitJobInput{JobName: new("j"), JobQueue: new("default"), JobDefinition: new("d")})
	if err != nil {
		t.Fatal(err)
	}
	awaitNative(h, "j")
	group, stream := new("/aws/batch/job"), "d/default/"+*job.JobId
	for who, want := range map[*sdk]int{ann: 1, bob: 0} {
		streams, err := who.logs.DescribeLogStreams(t.Context(), &cloudwatchlogs.DescribeLogStreamsInput{LogGroupName: group})
		if err != nil || len(streams.LogStreams) != want {
			t.Errorf("streams: %v, %v; want %d", streams, err, want)
		}
		found, err := who.logs.FilterLogEvents(t.Context(), &cloudwatchlogs.FilterLogEventsInput{LogGroupName: group})
		if err != nil || len(found.Events) != want {
			t.Errorf("events: %v, %v; want %d", found, err, want)
		}
		_, errGet := who.logs.GetLogEvents(t.Context(), &cloudwatchlogs.GetLogEventsInput{LogGroupName: group, LogStreamName: &stream})
		_, errNamed := who.logs.FilterLogEvents(t.Context(), &cloudwatchlogs.FilterLogEventsInput{LogGroupName: group, LogStreamNames: []string{stream}})
		for _, err := range []error{errGet, errNamed} {
			if e, ok := errors.AsType[smithy.APIError](err); who == ann && err != nil || who == bob && (!ok || e.ErrorCode() != "AccessDeniedException") {
				t.Errorf("by its name, for who gets %d events: %v", want, err)
			}
		}
	}
}

func TestLogsOutliveTheirNode(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	store, err := objstore.OpenDir(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	withStore := func(c *worker.Config) { c.Store, c.OutputStore = store, "s" }
	config := worker.Config{DataDir: t.TempDir(), Name: "gone", Dial: func(context.Context) (grpc.ClientConnInterface, io.Closer, error) {
		return h.conn, io.NopCloser(nil), nil
	}}
	withStore(&config)
	agent, err := worker.New(config)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan error, 1)
	go func() { stopped <- agent.Run(ctx) }()
	id, uuid := submitNative(h, &volleyv1.JobSpec{Name: "j", Command: []string{"seq", "3"}})
	awaitNative(h, id)
	request := `{"logGroupName": "/aws/batch/job", "logStreamName": "j/default/` + uuid + `"`
	first := wantLogs(h, "GetLogEvents", request+`, "startFromHead": true, "limit": 1}`, "1")
	stop()
	if err := <-stopped; err != nil {
		t.Fatal(err)
	}
	h.wantError("GetLogEvents", request+"}", "ServiceUnavailableException", "")
	found := &logsResponse{}
	h.invokeInto(found, "FilterLogEvents", `{"logGroupName": "/aws/batch/job", "filterPattern": "2"}`)
	if want := "[volley] cannot read this log stream: the output is on node gone"; len(found.Events) != 1 || !strings.HasPrefix(found.texts(), want) {
		t.Errorf("the search gives %q, want %q", found.texts(), want)
	}
	h.startWorker("other", withStore)
	waittest.Until(t, "the other worker", func() bool {
		_, err := h.try("GetLogEvents", request+"}")
		return err == nil
	})
	wantLogs(h, "GetLogEvents", request+`, "nextToken": "`+first.NextForwardToken+`"}`, "2,3")
}
