// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/aws/awsid"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// jobWriter writes the jobs of one response as JSON.
type jobWriter struct {
	call *Call
	// What the ARNs begin with, escaped.
	jobARN, queueARN, definitionARN, taskARN, instanceARN string
	// now is in Unix milliseconds.
	now int64

	// Of the job that is being written, in memory that the next one reuses: its id in AWS Batch, the end of its
	// task's id (":3", "#1" or empty), and the run that was described last.
	id, task []byte
	run      containerRun
	reasons  lastEscaped
}

func newJobWriter(call *Call) *jobWriter {
	return &jobWriter{
		call: call, now: time.Now().UnixMilli(),
		jobARN: escaped(call.ARN(awsid.Job, "")), queueARN: escaped(call.ARN(awsid.JobQueue, "")), definitionARN: escaped(call.ARN(awsid.JobDefinition, "")),
		taskARN: escaped(call.ServiceARN("ecs", "task/volley/")), instanceARN: escaped(call.ServiceARN("ecs", "container-instance/volley/")),
	}
}

// appendList appends a JSON array of details or summaries.
func appendList(b []byte, views []jobView, appendOne func([]byte, jobView) []byte) []byte {
	b = append(b, '[')
	for n, v := range views {
		before := len(b)
		if b = appendOne(appendComma(b), v); n == 0 {
			// The others are mostly alike. A first one that is huge must not be multiplied.
			b = slices.Grow(b, min(len(b)-before, 4<<10)*(len(views)-1)*9/8)
		}
	}
	return append(b, ']')
}

// appendDetail appends a JobDetail.
func (w *jobWriter) appendDetail(b []byte, v jobView) []byte {
	t := v.job.template
	w.beginJob(v)
	b = w.appendStatus(b, v)
	if v.job.sharedMembers == nil {
		start := len(b)
		b = w.appendSharedMembers(b, v.job)
		v.job.sharedMembers = b[start:len(b):len(b)]
	} else {
		b = append(b, v.job.sharedMembers...)
	}
	if v.isNode() {
		b = append(appendNodeIndex(append(b, `,"nodeDetails":{`...), v), '}')
	}
	if v.job.GetHidden() {
		return append(b, `,"attempts":[]}`...)
	}

	container := t.containerOf(v.task.GetIndex())
	b = append(b, `,"attempts":[`...)
	for _, a := range v.endedAttempts() {
		b = w.appendAttempt(appendComma(b), container, w.describeRun(v.job, container, a, true))
	}
	b = append(b, ']')
	if v.isMultiNodeParent() { // clients tell it by the lack of a container
		return append(append(b, t.nodeProperties...), '}')
	}
	return append(appendContainer(b, container, w.id, w.describeRun(v.job, container, v.currentAttempt(), hasEnded(v.state()))), '}')
}

// beginJob makes the ids of the job that is written next.
func (w *jobWriter) beginJob(v jobView) {
	if v.job.uuid == "" {
		v.job.uuid = awsid.JobID(w.call.JobPrefix, v.job.GetId())
	}
	w.id, w.task, w.run.attempt = append(w.id[:0], v.job.uuid...), w.task[:0], nil
	if separator := v.taskSeparator(); separator != "" {
		w.task = appendInt(w.task, separator, v.task.GetIndex())
	}
	if v.isPart {
		w.id = append(w.id, w.task...)
	}
}

// appendSummary appends a JobSummary.
func (w *jobWriter) appendSummary(b []byte, v jobView) []byte {
	w.beginJob(v)
	b = w.appendIdentity(w.appendStatus(b, v), v.job)
	b = appendTime(b, `,"scheduledAt":`, scheduledAt(v))
	if !v.job.GetHidden() {
		b = append(strconv.AppendFloat(append(b, `,"capacityUsage":[{"capacityUnit":"`+vcpuUnit+`","quantity":`...), configuredVCPUs(v), 'f', -1, 64), "}]"...)
	}
	if v.job.GetMultiNode() {
		b = appendInt(b, `,"nodeProperties":{"numNodes":`, v.job.GetSize())
		if v.isPart {
			b = appendNodeIndex(append(b, ','), v)
		}
		b = append(b, '}')
	}
	if a := v.currentAttempt(); a != nil && hasEnded(v.state()) && !v.job.GetHidden() {
		b = append(appendContainerEnd(append(b, `,"container":{`...), a), '}')
	}
	return append(b, '}')
}

// scheduledAt returns Unix milliseconds, or 0. When a task was given to its node is not recorded, so it is when
// the node began the attempt, even one that could not start.
func scheduledAt(v jobView) int64 {
	return cmp.Or(v.startedAt(), v.currentAttempt().GetStartedAt())
}

// configuredVCPUs returns what a job asks for: for the parent of an array what each child does, and for a multi-node
// job what all its nodes do.
func configuredVCPUs(v jobView) float64 {
	t := v.job.template
	if v.isMultiNodeParent() {
		return math.Round(t.vcpusPerTask*float64(v.job.GetSize())*1000) / 1000
	}
	return cmp.Or(t.containerOf(v.task.GetIndex()).vcpus, t.vcpusPerTask)
}

// appendStatus opens a detail or summary with the members that differ between the children of an array.
func (w *jobWriter) appendStatus(b []byte, v jobView) []byte {
	b = appendJoined(b, `{"jobArn":`, w.jobARN, w.id)
	b = appendJoined(b, `,"jobId":`, "", w.id)
	b = appendJoined(b, `,"status":`, statusNames[v.state()], "")
	if reason := v.statusReason(); reason != "" {
		b = appendJoined(b, `,"statusReason":`, "", w.reasons.escape(reason))
	}
	b = appendTime(b, `,"startedAt":`, v.startedAt())
	b = appendTime(b, `,"stoppedAt":`, v.stoppedAt())
	if v.isCancelled() {
		b = append(b, `,"isCancelled":true`...)
	}
	if v.isTerminated() {
		b = append(b, `,"isTerminated":true`...)
	}
	switch {
	case v.isArrayParent():
		return w.appendArraySummary(b, v.job)
	case v.job.GetArray():
		return append(appendInt(b, `,"arrayProperties":{"statusSummary":{},"index":`, v.task.GetIndex()), '}')
	}
	return b
}

func (w *jobWriter) appendArraySummary(b []byte, job *describedJob) []byte {
	var counts [len(statusNames)]uint64
	for state, n := range countsByState(job.GetCounts()) {
		counts[awsid.State(volleyv1.JobState(state), false, job.template.hasLimits)] += n
	}
	b = append(appendInt(b, `,"arrayProperties":{"size":`, job.GetSize()), `,"statusSummary":{`...)
	for state := 1; state < len(counts); state++ {
		b = appendInt(appendJoined(appendComma(b), "", statusNames[state], ""), ":", counts[state])
	}
	return append(appendInt(b, `},"statusSummaryLastUpdatedAt":`, cmp.Or(job.GetStoppedAt(), w.now)), '}')
}

func appendNodeIndex(b []byte, v jobView) []byte {
	b = append(appendInt(b, `"nodeIndex":`, v.task.GetIndex()), `,"isMainNode":`...)
	return strconv.AppendBool(b, v.task.GetIndex() == v.job.template.mainNode)
}

// appendIdentity appends what details and summaries say of the job as a whole.
func (w *jobWriter) appendIdentity(b []byte, job *describedJob) []byte {
	b = appendString(b, `,"jobName":`, job.GetName())
	b = appendInt(b, `,"createdAt":`, job.GetCreatedAt())
	// The member is required. No definition has revision 0.
	b = append(append(b, `,"jobDefinition":"`...), w.definitionARN...)
	if job.GetDefinition() == "" {
		b = append(appendEscaped(b, job.GetName()), `:0"`...)
	} else {
		b = append(appendEscaped(b, job.GetDefinition()), '"')
	}
	if share := job.GetShareIdentifier(); share != "" {
		b = appendString(b, `,"shareIdentifier":`, share)
	}
	return b
}

// appendSharedMembers appends what is the same in the details of a job and of its tasks.
func (w *jobWriter) appendSharedMembers(b []byte, job *describedJob) []byte {
	b = append(append(w.appendIdentity(b, job), `,"jobQueue":"`...), w.queueARN...)
	b = append(appendEscaped(b, job.GetQueue()), `","dependsOn":[`...)
	for _, d := range job.dependsOn {
		b = append(appendComma(b), '{')
		if d.GetJobId() != "" {
			b = appendString(b, `"jobId":`, awsid.JobID(w.call.JobPrefix, d.GetJobId()))
		}
		switch d.GetType() {
		case volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N:
			b = append(appendComma(b), `"type":"N_TO_N"`...)
		case volleyv1.DependencyType_DEPENDENCY_TYPE_SEQUENTIAL:
			b = append(appendComma(b), `"type":"SEQUENTIAL"`...)
		default:
		}
		b = append(b, '}')
	}
	b = append(append(b, `],"tags":{`...), job.template.warningTags...)
	for _, tag := range job.GetTags() {
		b = appendString(appendString(appendComma(b), "", tag.GetKey()), ":", tag.GetValue())
	}
	return append(append(b, '}'), job.template.members...)
}

// containerRun is an attempt as one run of a container. Without an attempt, none has started.
type containerRun struct {
	attempt   *volleyv1.Attempt
	ended     bool
	ecsTaskID []byte
	// outcome has the members that say what it has printed and how it has ended, and place those that say where it
	// has run. Each of the latter begins with a comma.
	outcome, place []byte
}

// describeRun returns a run of the job that is being written, which is valid until the next call. a may be nil. A
// detail shows its last run twice, and that is rendered once.
func (w *jobWriter) describeRun(job *describedJob, c *containerTemplate, a *volleyv1.Attempt, ended bool) *containerRun {
	run := &w.run
	if a != nil && a == run.attempt && ended == run.ended {
		return run
	}
	run.attempt, run.ended, run.outcome, run.place = a, ended, append(run.outcome[:0], `"networkInterfaces":[]`...), run.place[:0]
	if a == nil {
		return run
	}
	if address := a.GetAddress(); address != "" {
		member := `"networkInterfaces":[{"privateIpv4Address":`
		if strings.Contains(address, ":") {
			member = `"networkInterfaces":[{"ipv6Address":`
		}
		run.outcome = append(appendString(run.outcome[:0], member, address), "}]"...)
	}
	run.ecsTaskID = appendECSTaskID(run.ecsTaskID[:0], job.uuid, w.task, a.GetAttempt())
	if run.outcome = appendJoined(run.outcome, `,"logStreamName":`, c.streamPrefix, run.ecsTaskID); ended {
		run.outcome = appendContainerEnd(run.outcome, a)
	}
	run.place = appendJoined(run.place, `,"taskArn":`, w.taskARN, run.ecsTaskID)
	if node := a.GetNode(); node != "" { // it is the container instance
		run.place = append(appendEscaped(append(append(run.place, `,"containerInstanceArn":"`...), w.instanceARN...), node), '"')
	}
	return run
}

// appendAttempt appends an AttemptDetail. It has a container for jobs with ecsProperties too, since clients that do
// not know those look there.
func (w *jobWriter) appendAttempt(b []byte, c *containerTemplate, run *containerRun) []byte {
	b = appendJoined(b, `{"statusReason":`, "", w.reasons.escape(run.attempt.GetStatusReason()))
	b = appendTime(b, `,"startedAt":`, attemptStart(run.attempt))
	b = appendTime(b, `,"stoppedAt":`, attemptStop(run.attempt))
	b = append(append(append(append(b, `,"container":{`...), run.outcome...), run.place...), '}')
	if c.ecsTask != nil {
		b = append(append(appendString(b, `,"taskProperties":[{"containers":[{"name":`, c.name), ','), run.outcome...)
		b = append(append(append(b, "}]"...), run.place...), "}]"...)
	}
	return append(b, '}')
}

// appendContainer appends the member container, or ecsProperties, of the job with the given id.
func appendContainer(b []byte, c *containerTemplate, id []byte, run *containerRun) []byte {
	if c.ecsTask != nil {
		b = append(b, `,"ecsProperties":{"taskProperties":[{"containers":[{`...)
	} else {
		b = append(b, `,"container":{`...)
	}
	b = append(append(b, `"environment":[`...), c.environment...)
	b = append(appendJoined(appendComma(b), `{"name":"AWS_BATCH_JOB_ID","value":`, "", id), "}]"...)
	b = append(append(append(b, c.members...), ','), run.outcome...)
	if c.ecsTask != nil {
		return append(append(append(append(b, "}]"...), c.ecsTask...), run.place...), "}]}"...)
	}
	return append(append(b, run.place...), '}')
}

func appendContainerEnd(b []byte, a *volleyv1.Attempt) []byte {
	exitCode, reason := containerEnd(a)
	if exitCode != nil {
		b = appendInt(appendComma(b), `"exitCode":`, *exitCode)
	}
	if reason != "" {
		b = appendString(appendComma(b), `"reason":`, reason)
	}
	return b
}
