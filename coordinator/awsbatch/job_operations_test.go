// SPDX-License-Identifier: Apache-2.0

package awsbatch_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/sys/usage"
	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// awsJob has the members of details and summaries that the tests read.
type awsJob struct {
	JobID, JobName, Status, StatusReason string
	CreatedAt, StartedAt, StoppedAt      int64
	IsCancelled, IsTerminated            bool
	Container                            *awsContainer
	Attempts                             []struct {
		StatusReason         string
		StartedAt, StoppedAt int64
		Container            awsContainer
	}
	ArrayProperties struct {
		Index, Size   int
		StatusSummary map[string]int
	}
	NodeDetails, NodeProperties struct {
		NumNodes, NodeIndex int
		IsMainNode          bool
	}
}

type awsContainer struct {
	ExitCode      *int
	LogStreamName string
	Command       []string
}

// outcome is the status, its reason, and the exit codes of the attempts.
func (j awsJob) outcome() string {
	text := j.Status + ": " + j.StatusReason
	for _, a := range j.Attempts {
		if a.Container.ExitCode != nil {
			text += " " + strconv.Itoa(*a.Container.ExitCode)
		}
	}
	return text
}

// jobHarness has the definition "sh", which runs its parameter "script".
type jobHarness struct{ *harness }

func newJobHarness(t testing.TB) jobHarness {
	t.Helper()
	h := jobHarness{newHarness(t)}
	h.define("sh", `{"type":"container","containerProperties":{"image":"host","command":["sh","-c","Ref::script"],
		"environment":[{"name":"A","value":"1"}],"privileged":false,
		"resourceRequirements":[{"type":"VCPU","value":"1"},{"type":"MEMORY","value":"512"}]}}`)
	return h
}

func (h jobHarness) define(name, properties string) {
	h.t.Helper()
	h.invoke("RegisterJobDefinition", `{"jobDefinitionName":"`+name+`","parameters":{"script":"true"},`+properties[1:])
}

// submitRequest has further members, which replace the first ones of the same name.
func submitRequest(members ...string) string {
	return `{` + strings.Join(append([]string{`"jobName":"j","jobQueue":"default","jobDefinition":"sh"`}, members...), ",") + `}`
}

func (h jobHarness) submit(members ...string) string {
	h.t.Helper()
	var job awsJob
	h.invokeInto(&job, "SubmitJob", submitRequest(members...))
	return job.JobID
}

func script(text string) string { return `"parameters":{"script":` + strconv.Quote(text) + `}` }

func arrayOf(size int) string { return fmt.Sprintf(`"arrayProperties":{"size":%d}`, size) }

func describeRequest(ids ...string) string { return `{"jobs":["` + strings.Join(ids, `","`) + `"]}` }

func (h jobHarness) describe(id string) awsJob {
	h.t.Helper()
	var response struct{ Jobs []awsJob }
	if h.invokeInto(&response, "DescribeJobs", describeRequest(id)); len(response.Jobs) != 1 {
		h.t.Fatalf("%s is described as %v", id, response)
	}
	return response.Jobs[0]
}

func (h jobHarness) awaitStatus(id string, statuses ...string) (job awsJob) {
	h.t.Helper()
	waittest.Until(h.t, fmt.Sprint("job ", id, " to be ", statuses), func() bool {
		job = h.describe(id)
		return slices.Contains(statuses, job.Status)
	})
	return job
}

func (h jobHarness) wantOutcome(id, want string) awsJob {
	h.t.Helper()
	job := h.awaitStatus(id, "SUCCEEDED", "FAILED")
	if job.outcome() != want || job.StoppedAt < job.StartedAt || job.StoppedAt == 0 {
		h.t.Errorf("job %s ended as %q from %d to %d, want %q", id, job.outcome(), job.StartedAt, job.StoppedAt, want)
	}
	return job
}

// list follows all pages, and returns Volley's ids.
func (h jobHarness) list(members string) string {
	h.t.Helper()
	var ids []string
	for token, prefix := "", h.newCall().JobPrefix; ; {
		var page struct {
			JobSummaryList []awsJob
			NextToken      string
		}
		h.invokeInto(&page, "ListJobs", `{"maxResults":2,"nextToken":"`+token+`",`+members+`}`)
		for _, job := range page.JobSummaryList {
			id, _ := awsid.ParseJobID(prefix, job.JobID)
			ids = append(ids, id)
		}
		if token = page.NextToken; token == "" {
			return strings.Join(ids, " ")
		}
	}
}

func (h jobHarness) stop(operation, id string) {
	h.t.Helper()
	h.wantResponse(operation, `{"jobId":"`+id+`","reason":"no \"more\""}`, `{}`)
}

const (
	exited  = "Essential container in task exited"
	stopped = `FAILED: no "more"`
)

func TestDetailOfAJob(t *testing.T) {
	t.Parallel()
	h := newJobHarness(t)
	first := h.submit()
	id := h.submit(`"jobName":"123","jobQueue":"`+arnPrefix+`job-queue/default","jobDefinition":"`+arnPrefix+`job-definition/sh:1"`,
		script("echo {x}"), `"tags":{"ü":"\n"},"dependsOn":[{"jobId":"`+first+`"}],"timeout":{"attemptDurationSeconds":60},"schedulingPriorityOverride":7`,
		`"retryStrategy":{"attempts":2,"evaluateOnExit":[{"onReason":"*","action":"EXIT"}]}`,
		`"containerOverrides":{"environment":[{"name":"B","value":"2"}],"resourceRequirements":[{"type":"VCPU","value":"2"}]}`)
	job := h.describe(id)
	want := fmt.Sprintf(`{"jobs":[{"jobArn":"%[1]sjob/%[2]s","jobId":"%[2]s","jobName":"123","jobQueue":"%[1]sjob-queue/default",
		"jobDefinition":"%[1]sjob-definition/sh:1","status":"PENDING","createdAt":%[4]d,
		"statusReason":"job 2 waits for job 1 (j), which is RUNNABLE with 0 of 1 tasks ended",
		"dependsOn":[{"jobId":"%[3]s"}],"tags":{"ü":"\n"},"parameters":{"script":"echo {x}"},"propagateTags":false,"platformCapabilities":[],
		"retryStrategy":{"attempts":2,"evaluateOnExit":[{"onReason":"*","action":"exit"}]},"timeout":{"attemptDurationSeconds":60},
		"schedulingPriority":7,"attempts":[],
		"container":{"image":"host","command":["sh","-c","echo {x}"],"privileged":false,
			"environment":[{"name":"A","value":"1"},{"name":"B","value":"2"},{"name":"AWS_BATCH_JOB_ID","value":"%[2]s"}],
			"resourceRequirements":[{"type":"VCPU","value":"2"},{"type":"MEMORY","value":"512"}],
			"volumes":[],"mountPoints":[],"ulimits":[],"secrets":[],"networkInterfaces":[]}}]}`, arnPrefix, id, first, job.CreatedAt)
	for _, spelled := range []string{id, "2", arnPrefix + "job/" + id} {
		h.wantResponse("DescribeJobs", describeRequest("j", "123", strings.Repeat("a", 32), spelled, id+":0", id+"#0", "9", "02", ""), want)
	}
	h.wantResponse("DescribeJobs", `{"jobs":[]}`, `{"jobs":[]}`)
	h.wantError("DescribeJobs", `{}`, "ClientException", "jobs is required")
	h.wantError("DescribeJobs", `{"jobs":"1"}`, "ClientException", "not valid JSON")
	h.wantError("DescribeJobs", describeRequest(slices.Repeat([]string{id}, 101)...), "ClientException", "Maximum number of jobs supported is 100")

	// Tags are not part of what is cached.
	h.invoke("TagResource", `{"resourceArn":"`+arnPrefix+`job/`+id+`","tags":{"ü":"new"}}`)
	h.wantResponse("DescribeJobs", describeRequest(id), strings.Replace(want, `"\n"`, `"new"`, 1))
}

func TestSubmitJobRefusals(t *testing.T) {
	t.Parallel()
	h := newJobHarness(t)
	array := h.submit(arrayOf(3))
	h.define("old", `{"type":"container","containerProperties":{"image":"host","vcpus":1,"memory":64}}`)
	h.invoke("DeregisterJobDefinition", `{"jobDefinition":"old:1"}`)
	h.invoke("CreateJobQueue", `{"jobQueueName":"off","state":"DISABLED","priority":1,"computeEnvironmentOrder":[{"order":1,"computeEnvironment":"volley"}]}`)
	dependsOn := func(entry string, times int) string {
		return `"dependsOn":[` + strings.Join(slices.Repeat([]string{entry}, times), ",") + `]`
	}
	for members, text := range map[string]string{
		`"jobName":""`:                           "Job name should match valid pattern",
		`"jobName":"a b"`:                        "Job name should match valid pattern",
		`"jobQueue":""`:                          "jobQueue is required",
		`"jobQueue":"none"`:                      "job-queue/none not found.",
		`"jobQueue":"off"`:                       "job-queue/off is DISABLED",
		`"jobDefinition":""`:                     "jobDefinition is required",
		`"jobDefinition":"sh:2"`:                 "job-definition/sh:2 does not exist",
		`"jobDefinition":"sh:x"`:                 "job-definition/sh:x does not exist",
		`"jobDefinition":"old"`:                  "has no ACTIVE revision",
		`"jobDefinition":"old:1"`:                "is not in ACTIVE status",
		arrayOf(1):                               "must be greater than 1",
		arrayOf(10_001):                          "must be at most 10000",
		`"retryStrategy":{"attempts":11}`:        "between 1 and 10",
		`"timeout":{"attemptDurationSeconds":0}`: "at least 1",
		`"shareIdentifier":"blue"`:               "has no scheduling policy",
		`"nodeOverrides":{"numNodes":2}`:         "multinode",
		`"tags":{"":"x"}`:                        "tags",
		`"parameters":{"n":1}`:                   "not valid JSON",
		dependsOn(`{"jobId":"1"}`, 21):           "maximum of 20 jobs",
		dependsOn(`{"jobId":"j"}`, 1):            "job j does not exist",
		dependsOn(`{"jobId":"9"}`, 1):            "job 9 does not exist",
		dependsOn(`{"jobId":"1:3"}`, 1):          "3",
		dependsOn(`{}`, 1):                       "jobId is required",
		dependsOn(`{"type":"SEQUENTIAL"}`, 1):    "is for array jobs",
		dependsOn(`{"jobId":"1","type":"X"}`, 1): "must be N_TO_N or SEQUENTIAL",
		arrayOf(2) + "," + dependsOn(`{"jobId":"`+array+`","type":"N_TO_N"}`, 1): "N_TO_N",
	} {
		h.wantError("SubmitJob", submitRequest(members), "ClientException", text)
	}
	if got := h.list(`"jobQueue":"default","filters":[{"name":"JOB_NAME","values":["*"]}]`); got != "1" {
		t.Errorf("the jobs are %q", got)
	}
	if _, err := volleyv1.NewAwsServiceClient(h.conn).PutAwsSettings(t.Context(), &volleyv1.PutAwsSettingsRequest{
		Settings: &volleyv1.AwsSettings{MaxArraySize: 1e8, MaxIdsPerCall: 1000},
	}); err != nil {
		t.Fatal(err)
	}
	last := h.submit(arrayOf(1e8)) + ":99999999"
	var response struct{ Jobs []awsJob }
	if h.invokeInto(&response, "DescribeJobs", describeRequest(slices.Repeat([]string{last}, 101)...)); len(response.Jobs) != 101 {
		t.Errorf("%d jobs are described", len(response.Jobs))
	}
}

func TestRetriedSubmitMakesOneJob(t *testing.T) {
	t.Parallel()
	h := newJobHarness(t)
	for n, step := range []struct{ invocation, name, id string }{{"a", "x", "1"}, {"a", "x", "1"}, {"b", "x", "2"}, {"a", "y", "3"}, {"", "x", "4"}, {"", "x", "5"}} {
		call := h.newCall()
		call.InvocationID = step.invocation
		response, err := h.service.Invoke(t.Context(), call, "SubmitJob", []byte(submitRequest(`"jobName":"`+step.name+`"`)))
		if want := `"jobId":"` + awsid.JobID(call.JobPrefix, step.id); err != nil || !strings.Contains(string(response), want) {
			t.Errorf("submit %d: %s, %v; want job %s", n, response, err, step.id)
		}
	}
}

func TestArraysAndDependencies(t *testing.T) {
	t.Parallel()
	h := newJobHarness(t)
	first := h.submit(arrayOf(3), script(`test $AWS_BATCH_JOB_ARRAY_INDEX != 1`))
	paired := h.submit(arrayOf(3), `"dependsOn":[{"jobId":"`+first+`","type":"N_TO_N"}]`)
	chain := h.submit(arrayOf(3), script(`test $AWS_BATCH_JOB_ARRAY_INDEX != 1`), `"dependsOn":[{"type":"SEQUENTIAL"}]`)
	afterChild := h.submit(`"dependsOn":[{"jobId":"` + first + `:2"}]`)
	afterAll := h.submit(`"dependsOn":[{"jobId":"` + first + `","type":"SEQUENTIAL"}]`)

	const noWorker = "CAPACITY:INSUFFICIENT_INSTANCE_CAPACITY - job 1 waits"
	for id, want := range map[string]string{
		first: "PENDING: " + noWorker, first + ":2": "RUNNABLE: " + noWorker,
		paired + ":1": "PENDING: job 2 waits for job 1", chain + ":2": "PENDING: task 3:2 waits for the success of task 3:1 (SEQUENTIAL)",
	} {
		if got := h.describe(id).outcome(); !strings.HasPrefix(got, want) {
			t.Errorf("%s is %q, want %q", id, got, want)
		}
	}
	for members, want := range map[string]string{
		`"jobQueue":"default","jobStatus":"PENDING"`:          "1 2 3 4 5",
		`"jobQueue":"default","jobStatus":"RUNNABLE"`:         "",
		`"arrayJobId":"` + first + `","jobStatus":"RUNNABLE"`: "1:0 1:1 1:2",
		`"arrayJobId":"` + chain + `","jobStatus":"PENDING"`:  "3:1 3:2",
		`"arrayJobId":"` + chain + `"`:                        "",
	} {
		if got := h.list(members); got != want {
			t.Errorf("%s lists %q, want %q", members, got, want)
		}
	}

	h.startWorker("a")
	for _, parent := range []string{first, paired, chain} {
		h.wantOutcome(parent, "FAILED: Array Child Job failed")
	}
	h.wantOutcome(first+":1", "FAILED: "+exited+" 1")
	h.wantOutcome(paired+":2", "SUCCEEDED: "+exited+" 0")
	h.wantOutcome(afterChild, "SUCCEEDED: "+exited+" 0")
	for _, id := range []string{paired + ":1", chain + ":2", afterAll} {
		if job := h.wantOutcome(id, "FAILED: Dependent Job failed"); job.Container.LogStreamName != "" || job.StartedAt != 0 || job.IsCancelled {
			t.Errorf("%s never ran, but is %+v", id, job)
		}
	}
	if a := h.describe(first).ArrayProperties; a.Size != 3 || len(a.StatusSummary) != 7 || a.StatusSummary["SUCCEEDED"] != 2 || a.StatusSummary["FAILED"] != 1 {
		t.Errorf("the parent has %+v", a)
	}
	if child := h.describe(first + ":2"); child.ArrayProperties.Index != 2 || child.Container.LogStreamName != "sh/default/"+first+"-child2" {
		t.Errorf("the child is %+v with %+v", child, child.Container)
	}
}

func TestMissingDependencyIsNamedAsSent(t *testing.T) {
	t.Parallel()
	h := newJobHarness(t)
	known, gone := h.submit(), awsid.JobID(h.newCall().JobPrefix, "17")
	request := submitRequest(arrayOf(2), `"dependsOn":[{"jobId":"`+known+`","type":"SEQUENTIAL"},{"jobId":"`+gone+`"}]`)
	h.wantError("SubmitJob", request, "ClientException", "dependsOn[1]: job "+gone+" does not exist")
}

func TestAttempts(t *testing.T) {
	t.Parallel()
	h := newJobHarness(t)
	h.startWorker("a")
	const rules = `"retryStrategy":{"attempts":3,"evaluateOnExit":[{"onExitCode":"3","action":"RETRY"},{"onReason":"*","action":"EXIT"}]}`
	timedOut := h.submit(script("exec sleep 600"), `"timeout":{"attemptDurationSeconds":1},"retryStrategy":{"attempts":3}`)
	retried := h.submit(rules, script(`test $AWS_BATCH_JOB_ATTEMPT = 2 || exit 3`))
	h.wantOutcome(h.submit(rules, script("exit 4")), "FAILED: "+exited+" 4")
	job := h.wantOutcome(retried, "SUCCEEDED: "+exited+" 3 0")
	if a := job.Attempts; a[0].Container.LogStreamName != "sh/default/"+retried || job.Container.LogStreamName != a[1].Container.LogStreamName ||
		*job.Container.ExitCode != 0 || job.StartedAt != a[1].StartedAt || job.StoppedAt != a[1].StoppedAt {
		t.Errorf("the job is %+v with %+v", job, job.Container)
	}
	h.wantOutcome(timedOut, "FAILED: Job attempt duration exceeded timeout 143")
}

func TestCancelAndTerminate(t *testing.T) {
	t.Parallel()
	h := newJobHarness(t)
	waiting, array := h.submit(), h.submit(arrayOf(2))
	h.stop("CancelJob", waiting)
	h.stop("CancelJob", array+":1")
	for _, id := range []string{waiting, array + ":1"} {
		if job := h.wantOutcome(id, stopped); !job.IsCancelled || job.IsTerminated {
			t.Errorf("the cancelled job is %+v", job)
		}
	}
	h.startWorker("a")
	h.wantOutcome(array+":0", "SUCCEEDED: "+exited+" 0")

	gate := filepath.Join(t.TempDir(), "gate")
	goesOn := h.submit(`"retryStrategy":{"attempts":2}`, script(`until test -e `+gate+`; do sleep 0.05; done; test $AWS_BATCH_JOB_ATTEMPT = 2`))
	endless := h.submit(`"retryStrategy":{"attempts":2}`, script("exec sleep 600"))
	if job := h.awaitStatus(goesOn, "RUNNING"); job.outcome() != "RUNNING: " || len(job.Attempts) != 0 || job.StoppedAt != 0 || job.StartedAt == 0 ||
		job.Container.LogStreamName == "" || job.Container.ExitCode != nil {
		t.Errorf("the running job is %+v with %+v", job, job.Container)
	}
	h.stop("CancelJob", goesOn)
	h.awaitStatus(endless, "RUNNING")
	h.stop("TerminateJob", endless)
	if job := h.wantOutcome(endless, stopped+" 143"); !job.IsTerminated || job.IsCancelled {
		t.Errorf("the terminated job is %+v", job)
	}
	if err := os.WriteFile(gate, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	h.wantOutcome(goesOn, "SUCCEEDED: "+exited+" 1 0")

	for _, operation := range []string{"CancelJob", "TerminateJob"} {
		for _, id := range []string{goesOn, "99", "j"} {
			h.stop(operation, id)
		}
		h.wantError(operation, `{"jobId":"1"}`, "ClientException", "Reason is required")
		h.wantError(operation, `{"reason":"x"}`, "ClientException", "Job ID is required")
	}
	h.wantOutcome(goesOn, "SUCCEEDED: "+exited+" 1 0")
}

// TestStoppedChildrenKeepReasons: stopping one child, or the parent, does not rewrite why another has failed.
func TestStoppedChildrenKeepReasons(t *testing.T) {
	t.Parallel()
	h := newJobHarness(t)
	array := h.submit(arrayOf(3))
	for _, stop := range [][3]string{{"CancelJob", ":0", "bad input"}, {"TerminateJob", ":1", "duplicate"}, {"TerminateJob", "", "abort"}} {
		h.wantResponse(stop[0], `{"jobId":"`+array+stop[1]+`","reason":"`+stop[2]+`"}`, `{}`)
	}
	for suffix, reason := range map[string]string{":0": "bad input", ":1": "duplicate", ":2": "abort", "": "abort"} {
		h.wantOutcome(array+suffix, "FAILED: "+reason)
	}
}

func TestMultiNodeDetails(t *testing.T) {
	t.Parallel()
	h := newJobHarness(t)
	h.define("nodes", `{"type":"multinode","nodeProperties":{"numNodes":2,"mainNode":1,"nodeRangeProperties":[
		{"targetNodes":"0:","container":{"image":"host","vcpus":1,"memory":64,"command":["sleep","600"]}},
		{"targetNodes":"1","container":{"image":"host","vcpus":1,"memory":64,"command":["sh","-c","Ref::script"]}}]}}`)
	h.wantError("SubmitJob", submitRequest(`"jobDefinition":"nodes"`, arrayOf(2)), "ClientException", "multi-node")
	id := h.submit(`"jobDefinition":"nodes","nodeOverrides":{"numNodes":3}`, script("exit 5"))
	h.wantError("TerminateJob", `{"jobId":"`+id+`#0","reason":"x"}`, "ClientException", "end together")
	h.wantError("SubmitJob", submitRequest(`"jobDefinition":"nodes","nodeOverrides":{"nodePropertyOverrides":[{"targetNodes":"0","eksPropertiesOverride":{"podProperties":{}}}]}`),
		"ClientException", "which have no eksProperties")
	h.startWorker("a")
	if job := h.wantOutcome(id, "FAILED: "+exited+" 5"); job.Container != nil || job.NodeProperties.NumNodes != 3 {
		t.Errorf("the job is %+v", job)
	}
	for node, command := range []string{"600", "exit 5", "600"} {
		job := h.describe(id + "#" + strconv.Itoa(node))
		if d, c := job.NodeDetails, job.Container.Command; d.NodeIndex != node || d.IsMainNode != (node == 1) || c[len(c)-1] != command {
			t.Errorf("node %d is %+v with %+v", node, job, job.Container)
		}
	}
	if got := h.list(`"multiNodeJobId":"` + id + `","jobStatus":"FAILED"`); got != "1#0 1#1 1#2" {
		t.Errorf("the nodes are %q", got)
	}
	h.wantResponse("DescribeJobs", describeRequest(id+":0", id+"#3"), `{"jobs":[]}`)
}

func TestEndedJobsAreListedByStoppedAt(t *testing.T) {
	t.Parallel()
	h := newJobHarness(t)
	h.startWorker("a")
	var ids []string
	for range 12 {
		ids = append(ids, h.submit(), h.submit(arrayOf(2)))
	}
	for _, id := range ids {
		h.awaitStatus(id, "SUCCEEDED")
	}
	var latestFirst []int64
	for id := range strings.FieldsSeq(h.list(`"jobQueue":"default","jobStatus":"SUCCEEDED"`)) {
		latestFirst = append(latestFirst, h.describe(id).StoppedAt)
	}
	if len(latestFirst) != len(ids) || !slices.IsSortedFunc(latestFirst, func(a, b int64) int { return int(b - a) }) {
		t.Errorf("the listed jobs have stopped at %v", latestFirst)
	}
}

func TestListJobs(t *testing.T) {
	t.Parallel()
	h := newJobHarness(t)
	h.define("sh", `{"type":"container","containerProperties":{"image":"host","command":["true"],"vcpus":1,"memory":64}}`)
	for _, members := range []string{`"jobName":"Test1","jobDefinition":"sh:1"`, `"jobName":"test10"`, `"jobName":"other"`, `"jobName":"last"`} {
		h.submit(members)
	}
	for _, id := range []string{"2", "3", "1"} {
		h.stop("CancelJob", id)
		end := h.describe(id).StoppedAt
		waittest.Until(t, "the next millisecond", func() bool {
			var snapshot struct{ FrontOfQueue struct{ LastUpdatedAt int64 } }
			h.invokeInto(&snapshot, "GetJobQueueSnapshot", `{"jobQueue":"default"}`)
			return snapshot.FrontOfQueue.LastUpdatedAt > end
		})
	}
	filter := func(name string, value any) string {
		return fmt.Sprintf(`"jobStatus":"SUCCEEDED","filters":[{"name":%q,"values":["%v"]}]`, name, value)
	}
	first, last := h.describe("1").CreatedAt, h.describe("4").CreatedAt
	for members, want := range map[string]string{
		`"filters":[]`:                "",
		`"jobStatus":"SUBMITTED"`:     "",
		`"jobStatus":"RUNNABLE"`:      "4",
		`"jobStatus":"FAILED"`:        "1 3 2",
		filter("JOB_NAME", "TEST1"):   "1",
		filter("JOB_NAME", "test1*"):  "2 1",
		filter("JOB_DEFINITION", "s"): "", filter("JOB_DEFINITION", "s*"): "4 3 2 1",
		filter("JOB_DEFINITION", arnPrefix+"job-definition/sh:2"): "4 3 2",
		filter("AFTER_CREATED_AT", first-1):                       "4 3 2 1", filter("AFTER_CREATED_AT", last): "",
		filter("BEFORE_CREATED_AT", last+1): "4 3 2 1", filter("BEFORE_CREATED_AT", first): "", filter("BEFORE_CREATED_AT", 0): "",
	} {
		if got := h.list(`"jobQueue":"` + arnPrefix + `job-queue/default",` + members); got != want {
			t.Errorf("%s lists %q, want %q", members, got, want)
		}
	}
	for members, text := range map[string]string{
		`"jobQueue":""`:                           "Exactly one of",
		`"arrayJobId":"1"`:                        "Exactly one of",
		`"jobQueue":"none"`:                       "not found.",
		`"jobQueue":"","arrayJobId":"1"`:          "not an array job",
		`"jobQueue":"","multiNodeJobId":"1"`:      "not a multi-node",
		`"jobQueue":"","arrayJobId":"Test1"`:      "does not exist",
		`"jobStatus":"DONE"`:                      "Invalid job status",
		`"maxResults":0`:                          "at least 1",
		`"nextToken":"x"`:                         "Invalid nextToken",
		`"filters":[{},{}]`:                       "Only one filter",
		`"filters":[{"name":"JOB_NAME"}]`:         "exactly one value",
		filter("COLOUR", "red"):                   "Invalid filter",
		filter("AFTER_CREATED_AT", "last monday"): "milliseconds",
	} {
		h.wantError("ListJobs", `{"jobQueue":"default",`+members+`}`, "ClientException", text)
	}
}

func TestQueueSnapshotAndWaitingReasons(t *testing.T) {
	t.Parallel()
	h := newJobHarness(t)
	h.invoke("CreateSchedulingPolicy", `{"name":"fair"}`)
	h.invoke("CreateJobQueue", `{"jobQueueName":"q","priority":1,"schedulingPolicyArn":"`+arnPrefix+`scheduling-policy/fair",
		"computeEnvironmentOrder":[{"order":1,"computeEnvironment":"volley"}]}`)
	h.startWorker("a")
	submit := func(vcpus int, members ...string) string {
		return h.submit(append(members, `"jobQueue":"q","shareIdentifier":"blue"`, script("exec sleep 600"),
			fmt.Sprintf(`"containerOverrides":{"resourceRequirements":[{"type":"VCPU","value":"%d"}]}`, vcpus))...)
	}
	running := submit(3)
	h.awaitStatus(running, "RUNNING")
	array, urgent, huge := submit(2, arrayOf(2)), submit(4, `"schedulingPriorityOverride":9`), submit(5)
	if got := h.describe(urgent).outcome(); !strings.HasPrefix(got, "RUNNABLE: job 3 waits for room: each task needs 4 CPUs") {
		t.Errorf("a job that waits for room is %q", got)
	}
	if got := h.describe(huge).outcome(); !strings.HasPrefix(got, "RUNNABLE: MISCONFIGURATION:JOB_RESOURCE_REQUIREMENT - ") || !strings.Contains(got, "5 CPUs") || !strings.Contains(got, "; ask for less") {
		t.Errorf("a job that is too large is %q", got)
	}

	var snapshot struct {
		FrontOfQueue     struct{ Jobs []struct{ JobArn string } }
		QueueUtilization struct{ TotalCapacityUsage, FairshareUtilization json.RawMessage }
	}
	h.invokeInto(&snapshot, "GetJobQueueSnapshot", `{"jobQueue":"q"}`)
	var front []string
	for _, job := range snapshot.FrontOfQueue.Jobs {
		front = append(front, strings.TrimPrefix(job.JobArn, arnPrefix+"job/"))
	}
	if want := []string{urgent, array + ":0", array + ":1", huge}; !slices.Equal(front, want) {
		t.Errorf("the front of the queue is %v, want %v", front, want)
	}
	const used = `[{"capacityUnit":"VCPU","quantity":3}]`
	if u := snapshot.QueueUtilization; string(u.TotalCapacityUsage) != used ||
		string(u.FairshareUtilization) != `{"activeShareCount":1,"topCapacityUtilization":[{"shareIdentifier":"blue","capacityUsage":`+used+`}]}` {
		t.Errorf("the utilization is %s", u)
	}
	h.wantError("GetJobQueueSnapshot", `{"jobQueue":"none"}`, "ClientException", "not found.")
	for status, want := range map[string]string{"": "4 3 2 1", "RUNNING": "1"} {
		if got := h.list(`"jobQueue":"q","jobStatus":"` + status + `","filters":[{"name":"SHARE_IDENTIFIER","values":["blue"]}]`); got != want {
			t.Errorf("the share has %q in status %q, want %q", got, status, want)
		}
	}
}

func TestNativeJobsAndDefinitions(t *testing.T) {
	t.Parallel()
	h := newJobHarness(t)
	h.startWorker("a")
	spec := &volleyv1.JobSpec{Name: "native", Run: "exit {index}", Space: &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: 2}}}
	if _, err := volleyv1.NewJobServiceClient(h.conn).SubmitJob(t.Context(), &volleyv1.SubmitJobRequest{Spec: spec}); err != nil {
		t.Fatal(err)
	}
	if job := h.wantOutcome("1:1", "FAILED: "+exited+" 1"); !slices.Equal(job.Container.Command, []string{"/bin/sh", "-c", "exit {index}"}) {
		t.Errorf("the container is %+v", job.Container)
	}

	spec.Run, spec.Secrets = `test "$TOKEN $PASSED" = 's3cret {{x}}' && exit $(expr {index} + Ref::n)`, []*volleyv1.Secret{{Name: "TOKEN"}}
	if _, err := volleyv1.NewDefinitionServiceClient(h.conn).RegisterDefinition(t.Context(), &volleyv1.RegisterDefinitionRequest{
		Definition: &volleyv1.Definition{Name: "file", Spec: spec, PassEnv: []string{"PASSED"}, Parameters: []*volleyv1.Label{{Key: "n", Value: "1"}}},
	}); err != nil {
		t.Fatal(err)
	}
	const file, env = `"jobDefinition":"file"`, `"containerOverrides":{"environment":[{"name":"TOKEN","value":"s3cret"},{"name":"PASSED","value":"{x}"}]`
	h.wantError("SubmitJob", submitRequest(file), "ClientException", "needs a value for the variable PASSED")
	h.wantError("SubmitJob", submitRequest(file, env+"}", arrayOf(2)), "ClientException", "already")
	h.wantError("SubmitJob", submitRequest(file, `"nodeOverrides":{"numNodes":2}`), "ClientException", "from a job file")
	h.wantOutcome(h.submit(file, env+"}", `"parameters":{"n":"5"},"retryStrategy":{"attempts":2}`)+":1", "FAILED: "+exited+" 6 6")
	id := h.submit(file, env+`,"vcpus":2,"command":["sh","-c","test Ref::n{index} = '1{'index} && exit 0"]}`)
	h.wantOutcome(id, "SUCCEEDED: ")
	body, _ := h.try("DescribeJobs", describeRequest(id))
	if text := string(body); strings.Contains(text, "s3cret") || !strings.Contains(text, `{"type":"VCPU","value":"2"}`) {
		t.Errorf("the job is %s", body)
	}
}

// TestJobFileThroughTheEndpoint: it keeps its placeholders, and gets what every job of the endpoint gets.
func TestJobFileThroughTheEndpoint(t *testing.T) {
	t.Parallel()
	h := newJobHarness(t)
	h.startWorker("a")
	h.invoke("CreateSchedulingPolicy", `{"name":"fair"}`)
	h.invoke("CreateJobQueue", `{"jobQueueName":"q","priority":1,"schedulingPolicyArn":"`+arnPrefix+`scheduling-policy/fair",
		"computeEnvironmentOrder":[{"order":1,"computeEnvironment":"volley"}]}`)
	if _, err := volleyv1.NewAwsServiceClient(h.conn).PutAwsSettings(t.Context(), &volleyv1.PutAwsSettingsRequest{Settings: &volleyv1.AwsSettings{
		TaskEnv:     []*volleyv1.EnvVar{{Name: "STORE", Value: "{x}Ref::n"}, {Name: "OWN", Value: "lost"}, {Name: "PASSED", Value: "p"}},
		TaskSecrets: []*volleyv1.Secret{{Name: "KEY", Value: "s3cret"}, {Name: "NEEDED", Value: "n"}, {Name: "GIVEN", Value: "lost"}},
	}}); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	run := `echo {index} $STORE $OWN $PASSED $KEY $NEEDED $GIVEN $AWS_REGION $AWS_BATCH_JOB_ID $WORLD_SIZE > ` + dir + `/Ref::n`
	for name, spec := range map[string]*volleyv1.JobSpec{
		"array": {Space: &volleyv1.Space{Kind: &volleyv1.Space_Array{Array: 1}}},
		"nodes": {MultiNode: &volleyv1.MultiNode{Nodes: 1}},
	} {
		spec.Name, spec.Run, spec.Env = name, run, []*volleyv1.EnvVar{{Name: "OWN", Value: "own"}}
		spec.Secrets = []*volleyv1.Secret{{Name: "NEEDED"}, {Name: "GIVEN"}}
		if _, err := volleyv1.NewDefinitionServiceClient(h.conn).RegisterDefinition(t.Context(), &volleyv1.RegisterDefinitionRequest{
			Definition: &volleyv1.Definition{Name: name, Spec: spec, PassEnv: []string{"PASSED"}, Parameters: []*volleyv1.Label{{Key: "n", Value: name}}},
		}); err != nil {
			t.Fatal(err)
		}
		members, given, end := []string{`"jobDefinition":"` + name + `","jobQueue":"q","shareIdentifier":"blue"`}, "lost", "#0 1"
		if name == "array" {
			members, given, end = append(members, `"containerOverrides":{"environment":[{"name":"GIVEN","value":"g"}]}`), "g", ":0"
		}
		id := h.submit(members...)
		h.awaitStatus(id, "SUCCEEDED", "FAILED")
		got, err := os.ReadFile(filepath.Join(dir, name))
		if want := "0 {x}Ref::n own p s3cret n " + given + " " + testRegion + " " + id + end + "\n"; string(got) != want {
			t.Errorf("%s has seen %q, %v; want %q", name, got, err, want)
		}
		body, _ := h.try("DescribeJobs", describeRequest(id))
		if text := string(body); strings.Contains(text, "s3cret") || !strings.Contains(text, `"shareIdentifier":"blue"`) || !strings.Contains(text, `"/bin/sh"`) {
			t.Errorf("the job is %s", body)
		}
	}
	if got := h.list(`"jobQueue":"q","filters":[{"name":"SHARE_IDENTIFIER","values":["blue"]}]`); got != "2 1" {
		t.Errorf("the share has %q", got)
	}
}

// BenchmarkDescribeJobs describes 100 ids, without HTTP. The time includes the coordinator's.
func BenchmarkDescribeJobs(b *testing.B) {
	for _, kind := range []string{"waiting-children", "ended-children", "waiting-jobs"} {
		b.Run("ids="+kind, func(b *testing.B) {
			h := newJobHarness(b)
			array, ids := h.submit(arrayOf(100)), make([]string, 100)
			for n := range ids {
				if ids[n] = array + ":" + strconv.Itoa(n); kind == "waiting-jobs" {
					ids[n] = h.submit()
				}
			}
			if kind == "ended-children" {
				h.startWorker("a")
				h.wantOutcome(array, "SUCCEEDED: ")
			}
			call, request := h.newCall(), []byte(describeRequest(ids...))
			b.ReportAllocs()
			before := usage.Self()
			for b.Loop() {
				if _, err := h.service.Invoke(b.Context(), call, "DescribeJobs", request); err != nil {
					b.Fatal(err)
				}
			}
			after := usage.Self()
			b.ReportMetric(float64((after.User+after.System-before.User-before.System).Microseconds())/float64(b.N), "cpu-µs/op")
		})
	}
}
