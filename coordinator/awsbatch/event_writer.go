// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/aws/eventbridge"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// EventWriter turns Volley's events into those that AWS Batch sends to EventBridge.
type EventWriter struct {
	call   *Call
	reader *jobReader
}

// NewEventWriter returns a writer that reads the details of jobs from the service's coordinator.
func (s *Service) NewEventWriter(call *Call) *EventWriter {
	return &EventWriter{call: call, reader: &jobReader{api: s.api}}
}

// AppendEvents appends a line of JSON for each event, which must be of one job or one task. It leaves out those
// that change nothing for AWS Batch, such as the start of an array. An error is a gRPC status.
//
// The detail is that of DescribeJobs at the time of the event, but for the tags, which are today's, and for why a
// job waits, which is not recorded. Of a job that was purged it has only what the event has.
func (w *EventWriter) AppendEvents(ctx context.Context, b []byte, events []*volleyv1.Event) ([]byte, error) {
	err := w.eachEvent(ctx, events, func(_ int, event []byte) { b = append(append(b, event...), '\n') })
	return b, err
}

// blocksQueue reports whether an event is no change, but says that its job cannot start.
func blocksQueue(e *volleyv1.Event) bool {
	return e.GetState() == stateRunnable && e.GetPreviousState() == stateRunnable
}

// eachEvent calls use with the index and the JSON of each event that AWS Batch would send. The JSON is valid during that call.
func (w *EventWriter) eachEvent(ctx context.Context, events []*volleyv1.Event, use func(n int, event []byte)) error {
	ids := make([]string, len(events))
	for n, e := range events {
		ids[n] = viewOfPurged(e).nativeID()
	}
	views, err := w.reader.readJobs(ctx, w.call, slices.Compact(slices.Sorted(slices.Values(ids))), slices.ContainsFunc(events, blocksQueue))
	if err != nil {
		return err
	}
	byID := make(map[string]jobView, len(views))
	for _, v := range views {
		byID[v.nativeID()] = v
	}
	var b []byte
	details := newJobWriter(w.call)
	for n, e := range events {
		v, ok := byID[ids[n]]
		if !ok {
			v = viewOfPurged(e)
		}
		explanation := v.job.explanation
		v = viewAtEvent(v, e)
		if blocksQueue(e) {
			v.job.explanation, v.blocksQueue = explanation, true
		} else if from := e.GetPreviousState(); from != volleyv1.JobState_JOB_STATE_SUBMITTED && awsid.State(from, v.isArrayParent(), v.job.template.hasLimits) == v.state() {
			continue
		}
		arn := w.call.ARN(awsid.Job, awsid.JobID(w.call.JobPrefix, ids[n]))
		v.job.Tags = append(slices.DeleteFunc(v.job.Tags, func(t *volleyv1.Tag) bool { return t.GetKey() == resourceTag }), &volleyv1.Tag{Key: resourceTag, Value: arn})
		details.now = e.GetTime()
		b = append(details.appendDetail(w.appendEnvelope(b[:0], e, arn), v), '}')
		use(n, b)
	}
	return nil
}

// resourceTag is added by AWS to the tags in an event.
const resourceTag = "resourceArn"

// appendEnvelope opens an event, up to the name of its detail. volley-id is the id to continue after.
func (w *EventWriter) appendEnvelope(b []byte, e *volleyv1.Event, arn string) []byte {
	detailType := eventbridge.StateChange
	if blocksQueue(e) {
		detailType = eventbridge.QueueBlocked
	}
	b = appendString(b, `{"version":"0","id":`, eventUUID(w.call.JobPrefix, e.GetId()))
	b = appendString(b, `,"volley-id":`, e.GetId())
	b = appendString(b, `,"detail-type":`, detailType)
	b = appendString(b, `,"source":"aws.batch","account":`, w.call.Account)
	b = appendString(b, `,"time":`, time.UnixMilli(e.GetTime()).UTC().Format(time.RFC3339))
	b = appendString(b, `,"region":`, w.call.Region)
	b = appendString(b, `,"resources":[`, arn)
	if blocksQueue(e) {
		b = appendString(b, ",", w.call.ARN(awsid.JobQueue, e.GetQueue()))
	}
	return append(b, `],"detail":`...)
}

// eventUUID returns the same UUID for an event on every coordinator, and another in another cluster.
func eventUUID(jobPrefix, id string) string {
	sum := sha256.Sum256([]byte(jobPrefix + id))
	sum[6], sum[8] = sum[6]&0x0f|0x40, sum[8]&0x3f|0x80 // version and variant
	return fmt.Sprintf("%x-%x-%x-%x-%x", sum[:4], sum[4:6], sum[6:8], sum[8:10], sum[10:16])
}

// viewOfPurged returns what an event alone says of its job.
func viewOfPurged(e *volleyv1.Event) jobView {
	job := &volleyv1.Job{Id: e.GetJobId(), Name: e.GetJobName(), Queue: e.GetQueue(), Array: e.GetArray(), MultiNode: e.GetMultiNode(), Hidden: e.GetHidden()}
	for _, n := range countsByState(e.GetCounts()) {
		job.Size += n
	}
	v := jobView{job: &describedJob{Job: job, template: &jobTemplate{}}, isPart: e.Index != nil}
	if !v.isArrayParent() {
		v.task = &volleyv1.Child{Index: e.GetIndex()}
	}
	if e.ExitCode != nil {
		v.task.Attempts = []*volleyv1.Attempt{{Attempt: e.GetAttempt(), ExitCode: e.ExitCode, StatusReason: e.GetStatusReason(), Node: e.GetNode()}}
	}
	return v
}

// viewAtEvent returns a copy of v as it was right after the event. A task keeps all its attempts, so it is enough to
// take the later ones away.
func viewAtEvent(v jobView, e *volleyv1.Event) jobView {
	state, reason, stopped := e.GetState(), "", int64(0)
	if hasEnded(state) {
		reason, stopped = e.GetStatusReason(), e.GetTime()
	}
	job := proto.CloneOf(v.job.Job)
	job.State, job.StatusReason, job.StoppedAt, job.Counts, job.ImageWait = state, reason, stopped, e.GetCounts(), nil
	job.Cancelled, job.Terminated = e.GetCancelled(), e.GetTerminated()
	v.job = &describedJob{Job: job, dependsOn: v.job.dependsOn, template: v.job.template}
	if v.task == nil {
		if !hasEnded(state) {
			job.StartedAt = 0
		}
		return v
	}

	task := &volleyv1.Child{Index: v.task.GetIndex(), State: stateRunnable, StatusReason: reason}
	// An event does not say that a task was terminated alone. The task does, as long as this end is its last.
	task.Terminated = e.GetTerminated() || hasEnded(state) && v.task.GetTerminated() && v.task.GetStatusReason() == reason
	if v.isPart || state != stateRunning {
		task.State = state
	}
	for _, a := range v.task.GetAttempts() {
		switch current := a.GetAttempt() == e.GetAttempt(); {
		case a.GetAttempt() > e.GetAttempt(), current && state == stateStarting:
		case current && state == stateRunning:
			task.State = stateRunning
			task.Attempts = append(task.Attempts, &volleyv1.Attempt{Attempt: a.GetAttempt(), StartedAt: a.GetStartedAt(), Node: a.GetNode()})
		default:
			task.Attempts = append(task.Attempts, a)
		}
	}
	if len(task.GetAttempts()) == 0 {
		job.StartedAt = 0
	}
	v.task = task
	return v
}
