// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/testing/hostile"
	journalv1 "github.com/volley-batch/volley/proto/volley/journal/v1"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker"
)

// The canaries are in everything of a job that is private.
const (
	canary       = "c4n4ry"
	canaryMetric = "424242.5"
)

var canaryFile = []byte("key = " + canary)

// colleague calls a cluster through a follower.
type colleague struct {
	pki.Identity
	// mayRead and mayChange are about the jobs that ann submits.
	mayRead, mayChange bool
	conn               *grpc.ClientConn
	t                  *testing.T
}

// lab is a cluster with a worker, and its users by their relation to ann.
type lab struct {
	*guarded
	owner, leader, member, stranger, viewer, memberViewer, operator *colleague
}

func newLab(t *testing.T) *lab {
	t.Helper()
	l := &lab{guarded: newGuarded(t)}
	at := l.addrs[l.follower()]
	join := func(role pki.Role, name string, groups, leads []string, mayRead, mayChange bool) *colleague {
		id := pki.Identity{Role: role, Name: name, Groups: groups, Leads: leads}
		return &colleague{id, mayRead, mayChange, dialTLS(t, at, pki.ClientTLS(l.identity(l.ca, id), "h2")), t}
	}
	vision, speech := []string{"vision"}, []string{"speech"}
	l.owner = join(pki.Submitter, "ann", []string{"vision", "audio"}, nil, true, true)
	l.leader = join(pki.Submitter, "lea", vision, vision, true, true)
	l.member = join(pki.Submitter, "max", []string{"speech", "vision"}, speech, true, false)
	l.stranger = join(pki.Submitter, "sam", []string{"speech", "audio"}, speech, false, false)
	l.viewer = join(pki.Viewer, "val", nil, nil, false, false)
	l.memberViewer = join(pki.Viewer, "vic", vision, nil, true, false)
	l.operator = join(pki.Operator, "oli", nil, nil, true, true)
	l.agentTLS(l.ca, "w", talkative{}, l.addrs...)
	return l
}

func (l *lab) everybody() []*colleague {
	return []*colleague{l.owner, l.leader, l.member, l.stranger, l.viewer, l.memberViewer, l.operator}
}

// apply writes an entry to the journal, past the API.
func (l *lab) apply(e *journalv1.Entry) uint64 {
	l.t.Helper()
	r, err := l.server(l.guarded.leader()).engine.Do(limit(l.t), e)
	if err != nil {
		l.t.Fatal(err)
	}
	return r.Job
}

// talkative runs tasks that quote the canaries. Task 0 of an array succeeds, and all else fails.
type talkative struct{}

func (talkative) Execute(t *worker.Task, r *worker.Result) {
	if t.Spec.GetName() == "blocker" {
		<-t.Stopped()
	}
	r.Reason = "it says " + canary
	if t.Index > 0 || t.Spec.GetSpace() == nil {
		r.Outcome, r.ExitCode = volleyv1.Outcome_OUTCOME_FAILED, 3
		return
	}
	r.Output, r.Metric, r.HasMetric = []byte(`{"text":"`+canary+`","loss":`+canaryMetric+`}`), 424242.5, true
}

// call makes any call, and returns all that came back as text.
func (c *colleague) call(m hostile.Method, req proto.Message) (string, error) {
	s, err := c.conn.NewStream(limit(c.t), &grpc.StreamDesc{ClientStreams: m.IsStreamingClient(), ServerStreams: true}, m.Path)
	if err != nil {
		return "", err
	}
	if err := s.SendMsg(req); err != nil && !errors.Is(err, io.EOF) {
		return "", err
	}
	_ = s.CloseSend()
	kind, err := protoregistry.GlobalTypes.FindMessageByName(m.Output().FullName())
	var text strings.Builder
	for err == nil {
		resp := kind.New().Interface()
		if err = s.RecvMsg(resp); err == nil {
			text.WriteString(prototext.Format(resp))
		}
	}
	if errors.Is(err, io.EOF) {
		return text.String(), nil
	}
	return text.String() + err.Error(), err
}

func (c *colleague) jobs() volleyv1.JobServiceClient { return volleyv1.NewJobServiceClient(c.conn) }

func (c *colleague) trySubmit(spec *volleyv1.JobSpec) (*volleyv1.SubmitJobResponse, error) {
	return c.jobs().SubmitJob(limit(c.t), &volleyv1.SubmitJobRequest{Spec: spec, Reuse: true})
}

func (c *colleague) submit(spec *volleyv1.JobSpec) string {
	c.t.Helper()
	r, err := c.trySubmit(spec)
	if err != nil {
		c.t.Fatalf("%s: %v", c, err)
	}
	return r.GetJobId()
}

// run submits a job and waits for its end.
func (c *colleague) run(spec *volleyv1.JobSpec) string {
	c.t.Helper()
	id := c.submit(spec)
	every(c.t, "the end of job "+id, func() bool { return ended(c.describe(id)) })
	return id
}

func (c *colleague) describe(id string) *volleyv1.Job {
	c.t.Helper()
	r, err := c.jobs().DescribeJobs(limit(c.t), &volleyv1.DescribeJobsRequest{JobIds: []string{id}})
	if err != nil {
		c.t.Fatal(err)
	}
	if len(r.GetJobs()) == 0 {
		return nil
	}
	return r.GetJobs()[0].GetJob()
}

func (c *colleague) cancel(id string) error {
	_, err := c.jobs().CancelJob(limit(c.t), &volleyv1.CancelJobRequest{JobId: id, Reason: canary})
	return err
}

func (c *colleague) upload(content []byte) {
	c.t.Helper()
	s, err := volleyv1.NewBlobServiceClient(c.conn).PutBlob(limit(c.t))
	if err == nil {
		_ = s.Send(&volleyv1.PutBlobRequest{Digest: digestOf(content), Data: content})
		_, err = s.CloseAndRecv()
	}
	if err != nil {
		c.t.Fatal(err)
	}
}

func digestOf(content []byte) []byte {
	sum := sha256.Sum256(content)
	return sum[:]
}

func canaryInputs() []*volleyv1.Input {
	return []*volleyv1.Input{{Path: canary, Digest: digestOf(canaryFile), Size: int64(len(canaryFile)), Mode: 0o644}}
}

// canarySweep has two points.
func canarySweep() *volleyv1.JobSpec {
	value := func(s string) *volleyv1.Value {
		return &volleyv1.Value{Kind: &volleyv1.Value_StringValue{StringValue: s}}
	}
	return &volleyv1.JobSpec{
		Name: "train", Command: []string{"train", canary}, Env: []*volleyv1.EnvVar{{Name: "API_KEY", Value: canary}},
		Origin: &volleyv1.Origin{Definition: canary + ":1", Parameters: []*volleyv1.Label{{Key: canary, Value: canary}}}, Tags: []*volleyv1.Tag{{Key: canary, Value: canary}},
		SubmitDir: "/" + canary, BaseEnv: []string{"HOME=/" + canary}, Metric: &volleyv1.Metric{Name: "loss", Goal: volleyv1.Goal_GOAL_MIN},
		Space: &volleyv1.Space{Kind: &volleyv1.Space_Sweep{Sweep: &volleyv1.Sweep{Sampler: volleyv1.Sampler_SAMPLER_GRID, Params: []*volleyv1.Param{
			{Name: "p", Axis: &volleyv1.Param_Choices{Choices: &volleyv1.Choices{Values: []*volleyv1.Value{value(canary + "0"), value(canary + "1")}}}},
		}}}},
	}
}

// stuck is a job that no worker can run.
func stuck(name string) *volleyv1.JobSpec {
	return &volleyv1.JobSpec{Name: name, Run: canary, Placement: &volleyv1.Placement{Pool: "nowhere"}}
}

func hasCanary(text string) bool {
	return strings.Contains(text, canary) || strings.Contains(text, canaryMetric)
}

// callClass says how a call treats the job of another user.
type callClass int

const (
	// redacts: everybody may call it, and only readers get what is private.
	redacts callClass = iota
	reads
	changes
)

// jobCall is a call that takes a job.
type jobCall struct {
	class callClass
	// quotes is set if readers get a canary of the sweep.
	quotes  bool
	request func(id string) proto.Message
}

var jobCalls = map[string]jobCall{
	"DescribeJobs": {redacts, true, func(id string) proto.Message {
		return &volleyv1.DescribeJobsRequest{JobIds: []string{id, id + ":0"}, WithSpec: true}
	}},
	"ListJobs": {redacts, true, func(string) proto.Message { return &volleyv1.ListJobsRequest{} }},
	"SummarizeTasks": {redacts, true, func(id string) proto.Message {
		return &volleyv1.SummarizeTasksRequest{JobId: id, Picks: []*volleyv1.TaskPick{{Limit: 10}}}
	}},
	"ListChildren":  {redacts, true, func(id string) proto.Message { return &volleyv1.ListChildrenRequest{JobId: id} }},
	"WatchJob":      {redacts, true, func(id string) proto.Message { return &volleyv1.WatchJobRequest{JobId: id} }},
	"ExplainJob":    {redacts, true, func(id string) proto.Message { return &volleyv1.ExplainJobRequest{JobId: id} }},
	"ListEvents":    {redacts, false, func(id string) proto.Message { return &volleyv1.ListEventsRequest{JobId: id} }},
	"GroupJobs":     {reads, false, func(id string) proto.Message { return &volleyv1.GroupJobsRequest{JobIds: []string{id}} }},
	"ListHistories": {reads, false, func(id string) proto.Message { return &volleyv1.ListHistoriesRequest{JobId: id} }},
	"ListResults":   {reads, true, func(id string) proto.Message { return &volleyv1.ListResultsRequest{JobId: id} }},
	"ReadLogs":      {reads, false, func(id string) proto.Message { return &volleyv1.ReadLogsRequest{JobId: id + ":0"} }},
	"ReadJobLogs":   {reads, false, func(id string) proto.Message { return &volleyv1.ReadJobLogsRequest{JobId: id} }},
	"FollowParts":   {reads, false, func(id string) proto.Message { return &volleyv1.FollowPartsRequest{JobId: id} }},
	"ReleaseParts":  {changes, false, func(id string) proto.Message { return &volleyv1.ReleasePartsRequest{JobId: id} }},
	"AddUnits":      {changes, false, func(id string) proto.Message { return &volleyv1.AddUnitsRequest{JobId: id} }},
	"CancelJob":     {changes, false, func(id string) proto.Message { return &volleyv1.CancelJobRequest{JobId: id} }},
	"TerminateJob":  {changes, false, func(id string) proto.Message { return &volleyv1.TerminateJobRequest{JobId: id} }},
	"UpdateJob":     {changes, false, func(id string) proto.Message { return &volleyv1.UpdateJobRequest{JobId: id, Held: new(true)} }},
	"RerunJob":      {changes, false, func(id string) proto.Message { return &volleyv1.RerunJobRequest{JobId: id} }},
	"ChangeTags": {changes, false, func(id string) proto.Message {
		return &volleyv1.ChangeTagsRequest{Kind: volleyv1.ResourceKind_RESOURCE_KIND_JOB, Name: id, Add: []*volleyv1.Tag{{Key: "k"}}}
	}},
	"PinJob":     {changes, false, func(id string) proto.Message { return &volleyv1.PinJobRequest{JobId: id} }},
	"DeleteJobs": {changes, false, func(id string) proto.Message { return &volleyv1.DeleteJobsRequest{JobIds: []string{id}} }},
}

// indirectCalls reach jobs by names, keys and digests: see TestSideDoors, TestFlowsOfOthers, and TestOutputsOfOthers and TestShellOnACluster in test/e2e.
var indirectCalls = strings.Fields(`SubmitJob SubmitJobs PlanJob FindMissingBlobs PutBlob PutBlobs GetBlob GetBlobs ReadOutput GetFlow SendFlowEvent MarkStep OpenShell`)

// otherCalls have nothing of a job in their responses but what is public. Package auth has their roles.
var otherCalls = strings.Fields(`
	CreateToken ListTokens RevokeToken Join Renew RenewExpired BindAccount Revoke WhoAmI ListIdentities
	ListNodes ListDevices ListTasks GetServerInfo DrainNode ResumeNode PreemptNode RemoveNode CordonDevice UncordonDevice
	ListQueues PutQueue DeleteQueue ListLimits PutLimit DeleteLimit TakeAnswer PutAnswer ExpirePages MarkSequence BlameAnswers ForgetAnswer ForgetAnswers Permit ListImages PullImage LoadImage RemoveImage
	ListCoordinators GetCoordinator AddCoordinator RemoveCoordinator TransferLeadership ListGossipKeys ChangeGossipKeys
	RegisterDefinition GetDefinition ListDefinitions DeregisterDefinition
	PutSchedule GetSchedule ListSchedules ListScheduleRuns PauseSchedule RunSchedule DeleteSchedule
	ListPools PutPool DeletePool TryPool ResumePool AddJobHosts ListLaunches GetSpaceUsage
	ListReceivers PutReceiver DeleteReceiver TestReceiver ListProblems
	GetAwsSettings PutAwsSettings CreateAwsKey GetPersonalAwsKey ListAwsKeys RevokeAwsKey PutAwsRecord ListAwsRecords DeleteAwsRecord
	GetUsage ListShares PutShare DeleteShare ListQuotas PutQuota DeleteQuota GetSharePolicy PutSharePolicy`)

// privilegedCalls have all of any job, and are for admins or workers.
var privilegedCalls = strings.Fields(`BackupCoordinator Connect Exec GetBlock CopyImage PutOutput PutOutputs GetObject PutObject ListObjects DeleteObjects RemoveBlobs ServeShell OpenUnit`)

// TestOwnership makes every call of the API as each of ann's colleagues. It fails for a call that is in
// none of the lists above.
func TestOwnership(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.owner.upload(canaryFile)
	spec := canarySweep()
	spec.Inputs, spec.Origin = canaryInputs(), &volleyv1.Origin{Definition: canary + ":1"}
	sweep := l.owner.run(spec)
	single := l.owner.run(&volleyv1.JobSpec{Name: "single", Run: canary, Workdir: "/" + canary})
	ranks := l.owner.run(&volleyv1.JobSpec{Name: "ranks", Run: canary, MultiNode: &volleyv1.MultiNode{
		Nodes: 1, Groups: []*volleyv1.NodeGroup{{Count: 1, Run: canary, Env: []*volleyv1.EnvVar{{Name: "KEY", Value: canary}}}},
	}})
	cancelled := l.owner.submit(stuck("cancelled"))
	if err := l.owner.cancel(cancelled); err != nil {
		t.Fatal(err)
	}

	calls := 0
	for _, m := range hostile.Methods() {
		name := string(m.Name())
		call, takesJob := jobCalls[name]
		for _, c := range l.everybody() {
			calls++
			switch {
			case takesJob && call.class == changes:
				l.checkChange(c, m, call)
			case takesJob:
				for _, id := range []string{sweep, single, ranks, cancelled} {
					checkRead(c, m, call, id, id == sweep)
				}
			case slices.Contains(indirectCalls, name):
			case slices.Contains(privilegedCalls, name):
				if _, err := c.call(m, emptyRequest(t, m)); status.Code(err) != codes.PermissionDenied && status.Code(err) != codes.Unimplemented {
					t.Errorf("%s as %s: %v", name, c, err)
				}
			case !slices.Contains(otherCalls, name):
				t.Fatalf("%s is not classified: decide what it may tell a stranger of a job, or do to it", m.Path)
			case m.Options().(*descriptorpb.MethodOptions).GetIdempotencyLevel() == descriptorpb.MethodOptions_NO_SIDE_EFFECTS:
				if text, _ := c.call(m, emptyRequest(t, m)); hasCanary(text) {
					t.Errorf("%s as %s: %s", name, c, text)
				}
			}
		}
	}
	t.Logf("%d pairs of call and caller", calls)

	for _, c := range l.everybody() {
		brief, err := c.jobs().DescribeJobs(limit(t), &volleyv1.DescribeJobsRequest{
			JobIds: []string{sweep + ":0", sweep + ":1", single, ranks + "#0", cancelled}, Brief: true, WithSpec: true, WithExplanations: true,
		})
		if err != nil || len(brief.GetJobs()) != 5 || hasCanary(brief.String()) != c.mayRead {
			t.Errorf("brief descriptions for %s: %v, %v", c, brief, err)
		}
		places, err := c.jobs().DescribeJobs(limit(t), &volleyv1.DescribeJobsRequest{JobIds: []string{sweep + ":0", single}, WithPlaces: true})
		if err != nil || (places.GetJobs()[0].GetPlace() != nil) != c.mayChange {
			t.Errorf("places for %s: %v, %v", c, places, err)
		}
		if !c.mayChange {
			files, err := c.jobs().ReadLogs(limit(t), &volleyv1.ReadLogsRequest{JobId: sweep + ":0", LeftFiles: &volleyv1.LeftFilesQuery{}})
			if err == nil {
				_, err = files.Recv()
			}
			if status.Code(err) != codes.PermissionDenied {
				t.Errorf("left files for %s: %v", c, err)
			}
		}
		list, err := c.jobs().ListJobs(limit(t), &volleyv1.ListJobsRequest{Definition: canary})
		if err != nil || (len(list.GetJobs()) > 0) != c.mayRead {
			t.Errorf("the jobs of a definition for %s: %v, %v", c, list, err)
		}
	}

	// What is not hidden.
	r, err := l.stranger.jobs().DescribeJobs(limit(t), &volleyv1.DescribeJobsRequest{JobIds: []string{sweep}, WithSpec: true})
	if err != nil {
		t.Fatal(err)
	}
	d := r.GetJobs()[0]
	if j := d.GetJob(); j.GetName() != "train" || j.GetUser() != "ann" || j.GetGroup() != "vision" || j.GetCounts().GetFailed() != 1 || d.GetSpec().GetEnv()[0].GetName() != "API_KEY" {
		t.Errorf("a stranger sees %v", d)
	}
	for _, c := range l.everybody() {
		if j := c.describe(sweep); j.GetHidden() == c.mayRead || j.GetReadOnly() == c.mayChange {
			t.Errorf("%s: hidden %t, read_only %t", c, j.GetHidden(), j.GetReadOnly())
		}
	}
	for _, id := range []string{sweep + ":1", single + ":0", ranks + "#0"} {
		if e, err := l.stranger.jobs().ExplainJob(limit(t), &volleyv1.ExplainJobRequest{JobId: id}); err != nil || hasCanary(e.String()) {
			t.Errorf("why %s: %v, %v", id, e, err)
		}
	}

	// A multi-node job that waits for another attempt says how the last one ended.
	blocker := l.owner.submit(&volleyv1.JobSpec{Name: "blocker", Run: "true", Resources: &volleyv1.Resources{CpuMilli: 4000}})
	every(t, "a full worker", func() bool { return l.owner.describe(blocker).GetCounts().GetRunnable() == 0 })
	if _, err := l.owner.jobs().RerunJob(limit(t), &volleyv1.RerunJobRequest{JobId: ranks}); err != nil {
		t.Fatal(err)
	}
	for _, c := range []*colleague{l.member, l.stranger} {
		e, err := c.jobs().ExplainJob(limit(t), &volleyv1.ExplainJobRequest{JobId: ranks})
		if err != nil || !strings.Contains(e.GetReason(), "exit code 3") || hasCanary(e.String()) != c.mayRead {
			t.Errorf("why, as %s: %v, %v", c, e, err)
		}
	}

	// What opens a job to readers, and lets nobody change it.
	shared := stuck("shared")
	shared.Shared = true
	checkOpen := func(id string) {
		t.Helper()
		if j := l.viewer.describe(id); j.GetHidden() || !j.GetReadOnly() {
			t.Errorf("job %s: %v", id, j)
		}
		wantRefusal(t, l.stranger.cancel(id), codes.PermissionDenied, "belongs to ann")
	}
	checkOpen(l.owner.submit(shared))
	l.apply(&journalv1.Entry{Op: &journalv1.Entry_SharePolicyPut{SharePolicyPut: &volleyv1.SharePolicy{Open: true}}})
	checkOpen(sweep)
}

func emptyRequest(t *testing.T, m hostile.Method) proto.Message {
	t.Helper()
	kind, err := protoregistry.GlobalTypes.FindMessageByName(m.Input().FullName())
	if err != nil {
		t.Fatal(err)
	}
	return kind.New().Interface()
}

func checkRead(c *colleague, m hostile.Method, call jobCall, id string, isSweep bool) {
	text, err := c.call(m, call.request(id))
	refused := status.Code(err) == codes.PermissionDenied
	switch {
	case refused != (call.class == reads && !c.mayRead), refused && !strings.Contains(text, "belongs to ann"), call.class == redacts && err != nil:
		c.t.Errorf("%s of job %s as %s: %v", m.Name(), id, c, err)
	case !c.mayRead && hasCanary(text):
		c.t.Errorf("%s of job %s tells %s: %s", m.Name(), id, c, text)
	case c.mayRead && call.quotes && isSweep && !hasCanary(text):
		c.t.Errorf("%s of job %s tells %s only: %s", m.Name(), id, c, text)
	}
}

// checkChange checks the response to a change, and what has become of the job.
func (l *lab) checkChange(c *colleague, m hostile.Method, call jobCall) {
	id := l.owner.submit(stuck("stuck"))
	if m.Name() == "RerunJob" || m.Name() == "DeleteJobs" || m.Name() == "ReleaseParts" {
		if err := l.owner.cancel(id); err != nil {
			l.t.Fatal(err)
		}
	}
	before := l.owner.describe(id)
	text, err := c.call(m, call.request(id))
	changed := !proto.Equal(before, l.owner.describe(id))
	hasEffect := m.Name() != "ReleaseParts" && m.Name() != "AddUnits" // the job has no parts, and no source
	if m.Name() == "AddUnits" && status.Code(err) == codes.InvalidArgument {
		err = nil
	}
	switch {
	case changed != (c.mayChange && hasEffect), c.mayChange != (err == nil):
		l.t.Errorf("%s as %s: changed %t, %v", m.Name(), c, changed, err)
	case err != nil && (status.Code(err) != codes.PermissionDenied || c.Role != pki.Viewer && !strings.Contains(text, "belongs to ann: ask ann, a leader of the group vision or an operator")):
		l.t.Errorf("%s as %s: %v", m.Name(), c, err)
	}
}

func wantRefusal(t *testing.T, err error, code codes.Code, text string) {
	t.Helper()
	if status.Code(err) != code || !strings.Contains(status.Convert(err).Message(), text) {
		t.Errorf("got %v, want %s with %q", err, code, text)
	}
}

// TestSideDoors tries the ways to a colleague's job that do not name its id.
func TestSideDoors(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	for name, check := range map[string]func(*testing.T){
		"names": l.names, "reuse": l.reuse, "keys": l.keys, "blobs": l.blobs, "checkpoints": l.checkpoints, "groups and queues": l.groupsAndQueues, "no owner": l.noOwner,
	} {
		t.Run(name, func(t *testing.T) {
			for _, c := range l.everybody() {
				c.t = t
			}
			check(t)
		})
	}
}

func (l *lab) names(t *testing.T) {
	anns, leas, sams := l.owner.submit(stuck("prepare")), l.leader.submit(stuck("prepare")), l.stranger.submit(stuck("prepare"))
	for c, want := range map[*colleague]string{l.owner: anns, l.leader: leas, l.stranger: sams, l.memberViewer: leas, l.viewer: sams} {
		if got := c.describe("prepare").GetId(); got != want {
			t.Errorf("to %s the name means job %s, want %s", c, got, want)
		}
	}
	// Released clients take the first of a page of one. Whoever goes on gets each job once.
	for c, want := range map[*colleague][]string{l.owner: {anns, sams, leas}, l.memberViewer: {leas, sams, anns}, l.viewer: {sams, leas, anns}} {
		var got []string
		for req := (&volleyv1.ListJobsRequest{Name: "prepare", PageSize: 1}); len(got) == 0 || req.GetPageToken() != ""; req.PageSize++ {
			r, err := c.jobs().ListJobs(limit(t), req)
			if err != nil || len(r.GetJobs()) == 0 {
				t.Fatal(r, err)
			}
			for _, j := range r.GetJobs() {
				got = append(got, j.GetId())
			}
			req.PageToken = r.GetNextPageToken()
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s lists %v, want %v", c, got, want)
		}
	}
	next := stuck("next")
	next.DependsOn = []*volleyv1.Dependency{{JobId: "prepare"}}
	r, err := l.owner.jobs().DescribeJobs(limit(t), &volleyv1.DescribeJobsRequest{JobIds: []string{l.owner.submit(next)}})
	if err != nil || r.GetJobs()[0].GetDependsOn()[0].GetJobId() != anns {
		t.Errorf("%v, %v", r, err)
	}
	if err := l.owner.cancel("prepare"); err != nil || !ended(l.owner.describe(anns)) || ended(l.owner.describe(leas)) {
		t.Errorf("the wrong job was cancelled: %v", err)
	}

	// To depend on a job that one may not read takes its id. Colleagues may write its name, as in the release.
	id := l.owner.submit(stuck("long"))
	for _, name := range []string{"long", "long:0"} {
		next.DependsOn[0].JobId = name
		_, err := l.stranger.trySubmit(next)
		wantRefusal(t, err, codes.InvalidArgument, "dependsOn[0]: you have no job named long; job "+id+" of that name belongs to ann: if you mean that one, write its id, "+id)
		l.member.submit(next)
	}
	next.DependsOn[0].JobId = id
	l.stranger.submit(next)
	if err := l.operator.cancel("long"); err != nil || !ended(l.owner.describe(id)) {
		t.Errorf("an operator cannot cancel the job by its name: %v", err)
	}
}

func (l *lab) reuse(t *testing.T) {
	plan := func(c *colleague, spec *volleyv1.JobSpec) *volleyv1.PlanJobResponse {
		r, err := c.jobs().PlanJob(limit(t), &volleyv1.PlanJobRequest{Spec: spec, KeepDone: true})
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	anns := l.owner.run(canarySweep())
	l.owner.submit(stuck("live"))
	for _, c := range []*colleague{l.stranger, l.member, l.operator} {
		if p := plan(c, canarySweep()); p.GetNewPoints() != 2 || p.GetPreviousJobId() != "" {
			t.Errorf("the plan of %s: %v", c, p)
		}
		if p := plan(c, stuck("live")); p.GetLiveJobId() != "" {
			t.Errorf("%s would follow job %s", c, p.GetLiveJobId())
		}
	}
	if j := l.stranger.describe(l.stranger.run(canarySweep())); j.GetCounts().GetSkipped() != 0 {
		t.Errorf("a stranger has reused results: %v", j)
	}
	r, err := l.owner.jobs().ListChildren(limit(t), &volleyv1.ListChildrenRequest{JobId: l.owner.run(canarySweep())})
	if err != nil || r.GetChildren()[0].GetReusedFrom() != anns {
		t.Errorf("want the result of job %s: %v, %v", anns, r, err)
	}
}

func (l *lab) keys(t *testing.T) {
	submit := func(c *colleague, key string) (*volleyv1.SubmitJobResponse, error) {
		return c.jobs().SubmitJob(limit(t), &volleyv1.SubmitJobRequest{Spec: stuck("nightly"), IdempotencyKey: key})
	}
	ids := map[*colleague]string{}
	check := func(c *colleague) {
		t.Helper()
		r, err := submit(c, "today")
		if err != nil || r.GetJob().GetUser() != c.Name || r.GetExisted() != (ids[c] != "") || r.GetExisted() && r.GetJobId() != ids[c] {
			t.Errorf("%s: %v, %v", c, r, err)
		}
		ids[c] = r.GetJobId()
	}
	for _, c := range []*colleague{l.stranger, l.owner, l.stranger, l.owner} {
		check(c)
	}
	// The key is still ann's when the job that had it first is gone.
	err := l.stranger.cancel(ids[l.stranger])
	if _, derr := l.stranger.jobs().DeleteJobs(limit(t), &volleyv1.DeleteJobsRequest{JobIds: []string{ids[l.stranger]}}); err != nil || derr != nil {
		t.Fatal(err, derr)
	}
	check(l.owner)
	_, err = submit(l.stranger, "\x00ann/tomorrow")
	wantRefusal(t, err, codes.InvalidArgument, "NUL")
}

func (l *lab) blobs(t *testing.T) {
	digest, absent := digestOf(canaryFile), digestOf([]byte("absent"))
	withFile := func() *volleyv1.JobSpec {
		spec := stuck("files")
		spec.Inputs = canaryInputs()
		return spec
	}
	check := func(c *colleague, exists bool) {
		t.Helper()
		files := volleyv1.NewBlobServiceClient(c.conn)
		want := [][]byte{digest, absent}
		if exists {
			want = want[1:]
		}
		r, err := files.FindMissingBlobs(limit(t), &volleyv1.FindMissingBlobsRequest{Digests: [][]byte{digest, absent}})
		if err != nil || !slices.EqualFunc(r.GetDigests(), want, bytes.Equal) {
			t.Errorf("%s misses %x, %v", c, r.GetDigests(), err)
		}
		s, err := files.GetBlob(limit(t), &volleyv1.GetBlobRequest{Digest: digest})
		if err != nil {
			t.Fatal(err)
		}
		if m, err := s.Recv(); bytes.Equal(m.GetData(), canaryFile) != exists || !exists && status.Code(err) != codes.NotFound {
			t.Errorf("%s gets %v, %v", c, m, err)
		}
		many, err := files.GetBlobs(limit(t), &volleyv1.GetBlobsRequest{Digests: [][]byte{digest, absent}})
		if err != nil {
			t.Fatal(err)
		}
		if m, err := many.Recv(); (len(m.GetBlobs()) == 1) != exists {
			t.Errorf("%s gets the stream %v, %v", c, m, err)
		}
		if !exists {
			_, err = c.trySubmit(withFile())
			wantRefusal(t, err, codes.FailedPrecondition, "was not stored")
		}
	}
	l.owner.upload(canaryFile)
	check(l.owner, true)
	check(l.member, false)
	l.owner.submit(withFile())
	check(l.member, true)
	check(l.operator, true)
	// A digest that a submit does not check proves nothing.
	inPlace := withFile()
	inPlace.Workdir = "/tmp"
	l.stranger.submit(inPlace)
	check(l.stranger, false)
	l.stranger.upload(canaryFile)
	check(l.stranger, true)
	l.stranger.submit(withFile())
}

// TestUploadOutlivesLeader: released clients do not upload again if a submit is refused.
//
//test:system
func TestUploadOutlivesLeader(t *testing.T) {
	t.Parallel()
	g := newGuarded(t)
	old := g.leader()
	next := (old + 1) % three
	user := func(name string) *colleague { return &colleague{conn: g.at(next, pki.Submitter, name), t: t} }
	ann, bob, sam := user("ann"), user("bob"), user("sam")
	submitWith := func(c *colleague, content []byte) (err error) {
		spec := stuck("files")
		spec.Inputs = []*volleyv1.Input{{Path: "a", Digest: digestOf(content), Size: int64(len(content)), Mode: 0o644}}
		every(t, "an answer", func() bool {
			_, err = c.trySubmit(spec)
			return status.Code(err) != codes.Unavailable
		})
		return err
	}
	mustSubmit := func(c *colleague, content []byte) {
		t.Helper()
		if err := submitWith(c, content); err != nil {
			t.Fatal(err)
		}
	}
	known, fresh := []byte("bob has a job with it"), []byte("only the old leader has it")
	bob.upload(known)
	mustSubmit(bob, known)
	ann.upload(known)
	ann.upload(fresh)
	packed := []byte("eve has sent it in a pack")
	eve := user("eve")
	bob.upload(packed)
	mustSubmit(bob, packed)
	blobs := []client.Blob{{Digest: digestOf(packed), Content: io.NewSectionReader(bytes.NewReader(packed), 0, int64(len(packed)))}}
	must(t, client.New(eve.conn).UploadFiles(limit(t), client.Submission{Blobs: blobs}))

	g.kill(old)
	mustSubmit(ann, known)
	mustSubmit(eve, packed)
	for _, content := range [][]byte{known, []byte("nobody has it")} { // alike, though a peer is down
		wantRefusal(t, submitWith(sam, content), codes.FailedPrecondition, "was not stored")
	}
	g.start(old)
	every(t, "the old leader's receipt", func() bool { return submitWith(ann, fresh) == nil })
	wantRefusal(t, submitWith(sam, fresh), codes.FailedPrecondition, "was not stored")
}

func (l *lab) checkpoints(t *testing.T) {
	saving := func(name, from string, shared bool) *volleyv1.JobSpec {
		spec := stuck(name)
		spec.Checkpoint, spec.Shared = &volleyv1.Checkpoint{From: from}, shared
		return spec
	}
	private, shared := l.owner.submit(saving("model", "", false)), l.owner.submit(saving("base", "", true))
	_, err := l.stranger.trySubmit(saving("fork", private, false))
	wantRefusal(t, err, codes.PermissionDenied, "belongs to ann")
	_, err = l.stranger.jobs().PlanJob(limit(t), &volleyv1.PlanJobRequest{Spec: saving("fork", "model", false)})
	wantRefusal(t, err, codes.PermissionDenied, "belongs to ann")
	l.stranger.submit(saving("fork", "base", false))
	l.stranger.submit(saving("fork", shared, false))
	l.member.submit(saving("fork", "model", false))
	l.member.submit(saving("fork", private, false))
}

func (l *lab) groupsAndQueues(t *testing.T) {
	in := func(group, queue string) *volleyv1.JobSpec {
		spec := stuck("grouped")
		spec.Group, spec.Queue = group, queue
		return spec
	}
	if j := l.stranger.describe(l.owner.submit(in("audio", ""))); j.GetGroup() != "audio" || j.GetHidden() {
		t.Errorf("a job of her second group: %v", j)
	}
	_, err := l.stranger.trySubmit(in("vision", ""))
	wantRefusal(t, err, codes.PermissionDenied, `group "vision": sam is in speech, audio`)
	wantRefusal(t, err, codes.PermissionDenied, "`volley token create --role submitter --name sam --group speech,audio,vision --lead speech`")
	_, err = l.operator.trySubmit(in("no group", ""))
	wantRefusal(t, err, codes.InvalidArgument, `group "no group"`)
	l.operator.submit(in("vision", ""))

	allow := func(users ...string) {
		l.apply(&journalv1.Entry{Op: &journalv1.Entry_QueuePut{QueuePut: &journalv1.QueuePut{Queue: &volleyv1.Queue{Name: "urgent", Users: users}}}})
	}
	allow("ann", "@speech")
	id := l.owner.submit(in("", "urgent"))
	l.stranger.submit(in("audio", "urgent"))
	_, err = l.leader.trySubmit(in("", "urgent"))
	wantRefusal(t, err, codes.PermissionDenied, `queue "urgent" is for ann, @speech, not for "lea"`)
	rerun := func(c *colleague) error {
		if err := l.owner.cancel(id); err != nil {
			t.Fatal(err)
		}
		_, err := c.jobs().RerunJob(limit(t), &volleyv1.RerunJobRequest{JobId: id})
		return err
	}
	if err := rerun(l.leader); err != nil {
		t.Error(err)
	}
	allow("@speech")
	wantRefusal(t, rerun(l.owner), codes.PermissionDenied, `queue "urgent" is for @speech`)
}

// noOwner: such jobs are in the journals of coordinators whose callers had a token only.
func (l *lab) noOwner(t *testing.T) {
	l.apply(&journalv1.Entry{Op: &journalv1.Entry_Submit{Submit: &journalv1.Submit{Spec: stuck("old"), Size: 1}}})
	if j := l.viewer.describe("old"); j == nil || j.GetHidden() || !j.GetReadOnly() {
		t.Errorf("%v", j)
	}
	if err := l.stranger.cancel("old"); err != nil {
		t.Error(err)
	}
}
