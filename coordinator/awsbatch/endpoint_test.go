// SPDX-License-Identifier: Apache-2.0

package awsbatch_test

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/batch"
	"github.com/aws/aws-sdk-go-v2/service/batch/types"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatchlogs"
	logstypes "github.com/aws/aws-sdk-go-v2/service/cloudwatchlogs/types"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	"github.com/google/go-cmp/cmp"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// wantAPIError checks that the SDK has understood a refusal.
func wantAPIError(t *testing.T, err error, status int, code, text string) {
	t.Helper()
	api, ok := errors.AsType[smithy.APIError](err)
	if !ok || api.ErrorCode() != code || !strings.Contains(api.ErrorMessage(), text) {
		t.Errorf("got %v; want %s with %q", err, code, text)
	}
	if r, ok := errors.AsType[*awshttp.ResponseError](err); !ok || r.HTTPStatusCode() != status || len(r.ServiceRequestID()) != 36 {
		t.Errorf("got %v; want status %d and a request id", err, status)
	}
}

// wantClientException checks the type, AWS's form of the message, and that the SDK does not try again.
func wantClientException(t *testing.T, err error, text string) {
	t.Helper()
	wantAPIError(t, err, http.StatusBadRequest, "ClientException", text)
	e, ok := errors.AsType[*types.ClientException](err)
	r, _ := errors.AsType[*awshttp.ResponseError](err)
	if !ok || !strings.HasPrefix(e.ErrorMessage(), "Error executing request, Exception : ") || !strings.HasSuffix(e.ErrorMessage(), ", RequestId: "+r.ServiceRequestID()) {
		t.Errorf("got %#v; want a ClientException in the form of AWS", err)
	}
	if retry.NewStandard().IsErrorRetryable(err) {
		t.Errorf("the SDK retries %v", err)
	}
}

func (s *sdk) credentials(t *testing.T) aws.Credentials {
	t.Helper()
	c, err := s.config.Credentials.Retrieve(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// skewedSigner is the signer of a machine whose clock is wrong.
type skewedSigner time.Duration

func (s skewedSigner) SignHTTP(ctx context.Context, c aws.Credentials, r *http.Request, hash, service, region string, _ time.Time, o ...func(*v4.SignerOptions)) error {
	return v4.NewSigner().SignHTTP(ctx, c, r, hash, service, region, time.Now().Add(time.Duration(s)), o...)
}

func TestRequestsWithoutValidSignatureAreRefusedAsByAWS(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	good, revoked := newSDK(h, "ann", "viewer").credentials(t), newSDK(h, "ann", "viewer").credentials(t)
	if err := h.client.Aws().RevokeKey(t.Context(), revoked.AccessKeyID); err != nil {
		t.Fatal(err)
	}
	const mismatch, invalidToken = "The request signature we calculated does not match the signature you provided.", "The security token included in the request is invalid."
	for _, tt := range []struct {
		name, id, secret string
		skew             time.Duration
		code, stsCode    string
		text             string
	}{
		{"wrong secret", good.AccessKeyID, revoked.SecretAccessKey, 0, "InvalidSignatureException", "SignatureDoesNotMatch", mismatch},
		{"unknown key", "AKIAMADEUPFORTHETEST", good.SecretAccessKey, 0, "UnrecognizedClientException", "InvalidClientTokenId", invalidToken},
		{"revoked key", revoked.AccessKeyID, revoked.SecretAccessKey, 0, "UnrecognizedClientException", "InvalidClientTokenId", "was revoked"},
		{"expired date", good.AccessKeyID, good.SecretAccessKey, -time.Hour, "InvalidSignatureException", "SignatureDoesNotMatch", "Signature expired: "},
		{"future date", good.AccessKeyID, good.SecretAccessKey, time.Hour, "InvalidSignatureException", "SignatureDoesNotMatch", "Signature not yet current: "},
		{"no key", "", "", 0, "MissingAuthenticationTokenException", "MissingAuthenticationToken", "Missing Authentication Token"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			config := newSDKWithKey(h, tt.id, tt.secret).config
			config.RetryMaxAttempts = 1 // after a skew the SDK would wait and try again
			if tt.id == "" {
				config.Credentials = aws.AnonymousCredentials{}
			}
			signer := skewedSigner(tt.skew)
			_, err := batch.NewFromConfig(config, func(o *batch.Options) { o.HTTPSignerV4 = signer }).DescribeJobQueues(t.Context(), nil)
			wantAPIError(t, err, http.StatusForbidden, tt.code, tt.text)
			_, err = cloudwatchlogs.NewFromConfig(config, func(o *cloudwatchlogs.Options) { o.HTTPSignerV4 = signer }).DescribeLogGroups(t.Context(), nil)
			wantAPIError(t, err, http.StatusBadRequest, tt.code, tt.text)
			_, err = sts.NewFromConfig(config, func(o *sts.Options) { o.HTTPSignerV4 = signer }).GetCallerIdentity(t.Context(), nil)
			wantAPIError(t, err, http.StatusForbidden, tt.stsCode, tt.text)
		})
	}
}

// withBody makes the SDK sign and send other bytes than its own.
func withBody(body string) func(*middleware.Stack) error {
	return func(stack *middleware.Stack) error {
		return stack.Serialize.Add(middleware.SerializeMiddlewareFunc("body", func(ctx context.Context, in middleware.SerializeInput, next middleware.SerializeHandler) (
			_ middleware.SerializeOutput, _ middleware.Metadata, err error,
		) {
			request, _ := in.Request.(*smithyhttp.Request)
			if request, err = request.SetStream(strings.NewReader(body)); err != nil {
				return middleware.SerializeOutput{}, middleware.Metadata{}, err
			}
			request.ContentLength, in.Request = int64(len(body)), request
			return next.HandleSerialize(ctx, in)
		}), middleware.After)
	}
}

const hostDefinition = `{"jobDefinitionName": "d", "type": "container", "containerProperties": {"image": "host", "vcpus": 1, "memory": 64, "command": ["true"]}}`

func submitTo(queue string) *batch.SubmitJobInput {
	return &batch.SubmitJobInput{JobName: new("j"), JobQueue: &queue, JobDefinition: new("d")}
}

func TestBadRequestsBecomeTypedExceptions(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	s, ctx := newSDK(h, "ann", "submitter"), t.Context()
	h.invoke("RegisterJobDefinition", hostDefinition)
	h.invoke("CreateJobQueue", `{"jobQueueName": "off", "state": "DISABLED", "priority": 1, "computeEnvironmentOrder": [{"order": 1, "computeEnvironment": "volley"}]}`)

	_, err := s.batch.SubmitJob(ctx, submitTo("nowhere"))
	wantClientException(t, err, "JobQueue "+arnPrefix+"job-queue/nowhere not found.")
	_, err = s.batch.SubmitJob(ctx, submitTo("off"))
	wantClientException(t, err, "job-queue/off is DISABLED")
	large := submitTo("default")
	large.Parameters = map[string]string{"data": strings.Repeat("x", 10_000_000)}
	_, err = s.batch.SubmitJob(ctx, large)
	wantClientException(t, err, "Request size must be at most 1048576 bytes")
	for _, body := range []string{`{"jobName": `, `[]`, `{"jobName": 7}`, "\xff\x00"} {
		_, err = s.batch.SubmitJob(ctx, submitTo("default"), batch.WithAPIOptions(withBody(body)))
		wantClientException(t, err, "not valid JSON")
	}
	_, err = s.batch.DescribeServiceEnvironments(ctx, nil)
	wantClientException(t, err, "does not support DescribeServiceEnvironments: it is for SageMaker")
	if jobs, err := volleyv1.NewJobServiceClient(h.conn).ListJobs(ctx, &volleyv1.ListJobsRequest{}); err != nil || len(jobs.GetJobs()) > 0 {
		t.Errorf("the refusals have left %v, %v", jobs, err)
	}

	_, err = s.logs.DescribeLogGroups(ctx, nil, cloudwatchlogs.WithAPIOptions(withBody(`{`)))
	if _, ok := errors.AsType[*logstypes.InvalidParameterException](err); !ok {
		t.Errorf("bad JSON for CloudWatch Logs: %v", err)
	}
	_, err = s.logs.GetLogEvents(ctx, &cloudwatchlogs.GetLogEventsInput{LogGroupName: new("/aws/batch/job"), LogStreamName: new("none")})
	if _, ok := errors.AsType[*logstypes.ResourceNotFoundException](err); !ok {
		t.Errorf("an unknown stream: %v", err)
	}
	_, err = s.logs.CreateLogGroup(ctx, &cloudwatchlogs.CreateLogGroupInput{LogGroupName: new("g")})
	wantAPIError(t, err, http.StatusBadRequest, "UnknownOperationException", `"CreateLogGroup"`)
	_, err = sts.NewFromConfig(s.config).GetSessionToken(ctx, nil)
	wantAPIError(t, err, http.StatusBadRequest, "InvalidAction", `"GetSessionToken"`)
	_, err = s3.NewFromConfig(s.config).ListBuckets(ctx, nil)
	wantAPIError(t, err, http.StatusNotImplemented, "NotImplemented", "set AWS_ENDPOINT_URL_S3")
	if retry.NewStandard().IsErrorRetryable(err) {
		t.Errorf("the SDK retries %v", err)
	}
}

// TestKeyHasItsRoleWithoutTLS: the coordinator of a harness has no certificates, and its own connection all rights.
func TestKeyHasItsRoleWithoutTLS(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.invoke("RegisterJobDefinition", hostDefinition)
	ann, ctx := newSDK(h, "ann", "submitter"), t.Context()
	_, err := newSDK(h, "vic", "viewer").batch.SubmitJob(ctx, submitTo("default"))
	wantAPIError(t, err, http.StatusForbidden, "AccessDeniedException", "viewer/vic may not call")
	_, err = ann.batch.CreateComputeEnvironment(ctx, &batch.CreateComputeEnvironmentInput{ComputeEnvironmentName: new("e"), Type: types.CETypeUnmanaged})
	wantAPIError(t, err, http.StatusForbidden, "AccessDeniedException", "it needs the role operator")
	job, err := ann.batch.SubmitJob(ctx, submitTo("default"))
	if err != nil {
		t.Fatal(err)
	}
	if r, err := volleyv1.NewJobServiceClient(h.conn).ListJobs(ctx, &volleyv1.ListJobsRequest{}); err != nil || len(r.GetJobs()) != 1 || r.GetJobs()[0].GetUser() != "ann" {
		t.Errorf("the jobs are %v, %v", r, err)
	}
	terminate := &batch.TerminateJobInput{JobId: job.JobId, Reason: new("test")}
	_, err = newSDK(h, "bob", "submitter").batch.TerminateJob(ctx, terminate)
	wantAPIError(t, err, http.StatusForbidden, "AccessDeniedException", "ann")
	if _, err := ann.batch.TerminateJob(ctx, terminate); err != nil {
		t.Error(err)
	}
}

// loseFirstAnswer is a network that delivers the first request and not its answer.
type loseFirstAnswer struct {
	aws.HTTPClient
	requests atomic.Int32
}

func (c *loseFirstAnswer) Do(r *http.Request) (*http.Response, error) {
	response, err := c.HTTPClient.Do(r)
	if c.requests.Add(1) == 1 && err == nil {
		return nil, errors.Join(errors.New("connection reset"), response.Body.Close())
	}
	return response, err
}

func TestSubmitThatTheSDKRetriesMakesOneJob(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.invoke("RegisterJobDefinition", hostDefinition)
	s := newSDK(h, "ann", "submitter")
	network := &loseFirstAnswer{HTTPClient: s.config.HTTPClient}
	for want := 1; want <= 2; want++ { // a second call is a second job
		if _, err := s.batch.SubmitJob(t.Context(), submitTo("default"), func(o *batch.Options) {
			o.HTTPClient, o.Retryer = network, retry.AddWithMaxBackoffDelay(o.Retryer, time.Millisecond)
		}); err != nil {
			t.Fatal(err)
		}
		r, err := volleyv1.NewJobServiceClient(h.conn).ListJobs(t.Context(), &volleyv1.ListJobsRequest{})
		if err != nil || len(r.GetJobs()) != want || int(network.requests.Load()) != want+1 {
			t.Errorf("%d requests have made %d jobs, want %d (%v)", network.requests.Load(), len(r.GetJobs()), want, err)
		}
	}
}

func TestCallerIdentityFollowsKeyRegionAndSettings(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	s := newSDK(h, "ann", "viewer")
	key := s.credentials(t)
	s.config.Region = "cn-north-1"
	s.config.Credentials = credentials.NewStaticCredentialsProvider(key.AccessKeyID, key.SecretAccessKey, "left over from AWS")
	for _, account := range []string{"000000000007", "000000000008"} {
		if _, err := h.client.Aws().UpdateSettings(t.Context(), &volleyv1.AwsSettings{Account: account}); err != nil {
			t.Fatal(err)
		}
		r, err := sts.NewFromConfig(s.config).GetCallerIdentity(t.Context(), nil)
		if err != nil || *r.Account != account || *r.Arn != "arn:aws-cn:iam::"+account+":user/ann" || *r.UserId != key.AccessKeyID {
			t.Errorf("got %+v, %v", r, err)
		}
	}
}

// TestTagRoutes also goes through a reverse proxy that changes the host, removes a prefix and decodes the ARN.
func TestTagRoutes(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	s, ctx := newSDK(h, "ann", "operator"), t.Context()
	target, err := url.Parse(h.server.HTTPURL())
	if err != nil {
		t.Fatal(err)
	}
	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Path, r.Out.URL.RawPath = strings.TrimPrefix(r.In.URL.Path, "/batch"), ""
		r.Out.Header.Set("X-Forwarded-Prefix", "/batch")
		r.SetURL(target)
		r.SetXForwarded()
	}})
	defer proxy.Close()
	for i, endpoint := range []string{h.server.HTTPURL(), proxy.URL + "/batch"} {
		h.invoke("RegisterJobDefinition", hostDefinition)
		arn := new(fmt.Sprintf("%sjob-definition/d:%d", arnPrefix, i+1))
		at := func(o *batch.Options) { o.BaseEndpoint = &endpoint }
		if _, err := s.batch.TagResource(ctx, &batch.TagResourceInput{ResourceArn: arn, Tags: map[string]string{"a:b": "", "a0": "", "x y+é": "", "kept": "1"}}, at); err != nil {
			t.Fatal(err)
		}
		if _, err := s.batch.UntagResource(ctx, &batch.UntagResourceInput{ResourceArn: arn, TagKeys: []string{"x y+é", "a:b", "a0"}}, at); err != nil {
			t.Fatal(err)
		}
		r, err := s.batch.ListTagsForResource(ctx, &batch.ListTagsForResourceInput{ResourceArn: arn}, at)
		if err != nil || !cmp.Equal(r.Tags, map[string]string{"kept": "1"}) {
			t.Errorf("at %s: %+v, %v", endpoint, r, err)
		}
	}
}

func TestRoutesOfOtherServicesAndMetrics(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	s := newSDK(h, "ann", "viewer")
	for _, tt := range []struct {
		service, request, target, body string // no service: not signed
		status                         int
		text                           string
	}{
		{"", "GET /metrics", "", "", 200, "volley_coordinator_leader 1"},
		{"", "GET /", "", "", 404, "volley aws env"},
		{"", "POST /v1/listjobs?X-Amz-Credential=K%2F20260101%2Fr%2Fbatch%2Faws4_request", "", "", 403, "presigned"},
		{"batch", "POST /v1/frobnicate", "", "{}", 400, `no operation of AWS Batch at POST \"/v1/frobnicate\"`},
		{"batch", "GET /v1/describejobqueues", "", "", 400, "no operation"},
		{"batch", "POST /v1/getlogevents", "", "{}", 400, "no operation"},
		{"batch", "POST /v1/tags/x", "", "{", 400, "not valid JSON"},
		{"logs", "POST /", "Logs_20140328.SubmitJob", "{}", 400, `"__type":"UnknownOperationException"`},
		{"sts", "GET /?Action=GetCallerIdentity", "", "", 200, ":user/ann</Arn>"},
		{"sts", "POST /", "", "Action=<x>", 400, "&lt;x&gt;"},
		{"ec2", "POST /", "", "Action=DescribeInstances", 400, "<Response><Errors><Error><Code>UnsupportedOperation</Code>"},
		{"ecs", "POST /", "AmazonEC2ContainerServiceV20141113.DescribeTasks", "{}", 400, `"__type":"UnsupportedOperation"`},
		{"iam", "POST /", "", "Action=GetUser", 400, "<ErrorResponse><Error><Type>Sender</Type><Code>UnsupportedOperation</Code>"},
	} {
		method, path, _ := strings.Cut(tt.request, " ")
		r, err := http.NewRequestWithContext(t.Context(), method, h.server.HTTPURL()+path, strings.NewReader(tt.body))
		if err != nil {
			t.Fatal(err)
		}
		if tt.target != "" {
			r.Header.Set("X-Amz-Target", tt.target)
		}
		if strings.HasPrefix(tt.body, "Action=") {
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		}
		if hash := sha256.Sum256([]byte(tt.body)); tt.service != "" {
			if err := skewedSigner(0).SignHTTP(t.Context(), s.credentials(t), r, hex.EncodeToString(hash[:]), tt.service, testRegion, time.Time{}); err != nil {
				t.Fatal(err)
			}
		}
		response, err := s.config.HTTPClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		if err := errors.Join(err, response.Body.Close()); err != nil || response.StatusCode != tt.status || !strings.Contains(string(body), tt.text) {
			t.Errorf("%s %s: %s %s (%v); want %d with %s", tt.service, tt.request, response.Status, body, err, tt.status, tt.text)
		}
	}
}

// BenchmarkAuthenticatedRequest is what signature, key and settings add to an operation, with the SDK's own work.
func BenchmarkAuthenticatedRequest(b *testing.B) {
	client := sts.NewFromConfig(newSDK(newHarness(b), "ann", "viewer").config)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := client.GetCallerIdentity(b.Context(), nil); err != nil {
			b.Fatal(err)
		}
	}
}
