// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"context"
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/text/why"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// nativePageSize is the largest page of the native listings.
	nativePageSize = 1000
	// maxListedStreams bounds the memory of one call. Only streams that match the request count.
	maxListedStreams = 200_000
	// clockMarginMS is how far a node's clock may be ahead of the coordinator's when jobs are selected by time.
	clockMarginMS = 60_000
)

// logStream is the output of one attempt.
type logStream struct {
	group, name string
	// id is Volley's id of the job or task.
	id         string
	job, index uint64
	attempt    uint32
	// Unix milliseconds. stoppedAt is 0 while the attempt runs. A reused result was submitted when it started.
	submittedAt, startedAt, stoppedAt int64
	// neverRan is set if its process could not be started.
	neverRan bool
}

func (s *logStream) isRunning() bool { return s.stoppedAt == 0 }

// earliestPossibleEvent and latestPossibleEvent bound the timestamps: those of an attempt that has ended lie from
// its start up to its end, which is excluded as GetLogEvents excludes endTime. While it runs, startedAt is only when
// the coordinator heard of its start.
func (s *logStream) earliestPossibleEvent() int64 {
	if s.isRunning() {
		return s.submittedAt
	}
	return s.startedAt
}

func (s *logStream) latestPossibleEvent() int64 {
	if s.isRunning() {
		return math.MaxInt64
	}
	return s.stoppedAt - 1
}

func (s *logStream) overlaps(t timeRange) bool {
	return max(s.earliestPossibleEvent(), t.from) <= min(s.latestPossibleEvent(), t.to-1)
}

// loggedJob is a job whose output the caller may read.
type loggedJob struct {
	job *volleyv1.Job
	// options has those of the logConfiguration of each node, or of the only container.
	options []map[string]string
	// onlyTask is set in listings for a job that is neither an array nor has several nodes.
	onlyTask *volleyv1.Child
}

func newLoggedJob(d *volleyv1.JobDetail) *loggedJob {
	j := &loggedJob{job: d.GetJob(), options: []map[string]string{nil}}
	text := d.GetSpec().GetAws().GetJson()
	var p jobProperties
	if !strings.Contains(text, `"awslogs-`) || json.Unmarshal([]byte(text), &p) != nil {
		return j
	}
	if j.job.GetMultiNode() {
		j.options = make([]map[string]string, j.job.GetSize())
	}
	for node := range j.options {
		if c := p.containerOf(node); c != nil {
			j.options[node] = c.LogConfiguration.Options
		}
	}
	return j
}

// mayHave reports whether the job can have streams in a group whose names begin with a prefix.
func (j *loggedJob) mayHave(call *Call, group, prefix string) bool {
	return slices.ContainsFunc(j.options, func(options map[string]string) bool {
		name := logStreamPrefix(j.job, options) + awsid.JobID(call.JobPrefix, j.job.GetId())
		return logGroupName(options) == group && (strings.HasPrefix(name, prefix) || strings.HasPrefix(prefix, name))
	})
}

// streamsOf returns the streams of a task: one for each attempt that has started.
func (j *loggedJob) streamsOf(call *Call, task *volleyv1.Child) []*logStream {
	id, options := j.job.GetId(), j.options[min(task.GetIndex(), uint64(len(j.options)-1))]
	number, _ := strconv.ParseUint(id, 10, 64) // the id of a whole job is a number
	switch index := strconv.FormatUint(task.GetIndex(), 10); {
	case j.job.GetMultiNode():
		id += "#" + index
	case j.job.GetArray():
		id += ":" + index
	}
	var streams []*logStream
	for i, a := range task.GetAttempts() {
		s := &logStream{
			group: logGroupName(options), name: logStreamName(call, j.job, options, id, a.GetAttempt()),
			id: id, job: number, index: task.GetIndex(), attempt: a.GetAttempt(),
			submittedAt: min(j.job.GetCreatedAt(), a.GetStartedAt()), startedAt: a.GetStartedAt(),
			neverRan: a.GetStatusReason() == why.NotStarted,
		}
		if i < len(task.GetAttempts())-1 || task.GetState() != volleyv1.JobState_JOB_STATE_RUNNING {
			s.stoppedAt = attemptStop(a)
		}
		streams = append(streams, s)
	}
	return streams
}

// logCatalog finds log groups and streams. There is no table of them: they follow from the jobs that the
// caller may read.
type logCatalog struct {
	jobs volleyv1.JobServiceClient
}

// findStream returns a stream by its name, or the error for one that does not exist.
func (c logCatalog) findStream(ctx context.Context, call *Call, group, name string) (*logStream, error) {
	id, _, ok := parseLogStreamName(call, name)
	if !ok {
		return nil, errNoLogStream
	}
	r, err := c.jobs.DescribeJobs(ctx, &volleyv1.DescribeJobsRequest{JobIds: []string{id}, WithSpec: true, Brief: true})
	if err != nil {
		return nil, err
	}
	for _, d := range r.GetJobs() {
		if d.GetJob().GetHidden() {
			return nil, status.Errorf(codes.PermissionDenied, "job %s belongs to %s: its output is for its owner, its group and operators", d.GetJob().GetId(), d.GetJob().GetUser())
		}
		for _, s := range newLoggedJob(d).streamsOf(call, d.GetChild()) {
			if s.name == name && s.group == group {
				return s, nil
			}
		}
	}
	return nil, errNoLogStream
}

// walkJobs calls visit for each job that may have output within times, until that returns false. Only those
// jobs are described.
func (c logCatalog) walkJobs(ctx context.Context, times timeRange, visit func(*loggedJob) bool) error {
	requests := []*volleyv1.ListJobsRequest{{}}
	if times.from > clockMarginMS {
		// In this order, a job that ends meanwhile is found twice and not never.
		requests = []*volleyv1.ListJobsRequest{
			{States: []volleyv1.JobState{statePending, stateRunnable, stateStarting, stateRunning}},
			{Sort: volleyv1.JobSort_JOB_SORT_STOPPED, Since: times.from - clockMarginMS},
		}
	}
	seen := map[string]bool{}
	for _, request := range requests {
		for request.PageSize = nativePageSize; ; {
			r, err := c.jobs.ListJobs(ctx, request)
			if err != nil {
				return err
			}
			var ids []string
			for _, j := range r.GetJobs() {
				tooLate := j.GetCreatedAt() >= times.to+clockMarginMS && j.GetCounts().GetSkipped() == 0 // reused output is older than its job
				if !j.GetHidden() && (j.GetStartedAt() != 0 || hasLiveTasks(j)) && !tooLate && !seen[j.GetId()] {
					ids, seen[j.GetId()] = append(ids, j.GetId()), true
				}
			}
			if more, err := c.visitJobs(ctx, ids, visit); !more {
				return err
			}
			if request.PageToken = r.GetNextPageToken(); request.GetPageToken() == "" {
				break
			}
		}
	}
	return nil
}

// visitJobs calls visit for those of some jobs that the caller may read. more is false once visit has returned
// false, and with an error.
func (c logCatalog) visitJobs(ctx context.Context, ids []string, visit func(*loggedJob) bool) (more bool, err error) {
	for batch := range slices.Chunk(ids, maxPageSize) {
		r, err := c.jobs.DescribeJobs(ctx, &volleyv1.DescribeJobsRequest{JobIds: batch, WithSpec: true, Brief: true})
		if err != nil {
			return false, err
		}
		for _, d := range r.GetJobs() {
			j := newLoggedJob(d)
			if !j.job.GetArray() && !j.job.GetMultiNode() {
				j.onlyTask = d.GetChild()
			}
			if !j.job.GetHidden() && !visit(j) {
				return false, nil
			}
		}
	}
	return true, nil
}

func hasLiveTasks(j *volleyv1.Job) bool {
	return j.GetCounts().GetStarting()+j.GetCounts().GetRunning() > 0
}

// listJobsOfGroup returns the jobs that may have output within times in streams with a prefix in a group. The
// default group always exists, any other once a job that names it has started.
func (c logCatalog) listJobsOfGroup(ctx context.Context, call *Call, group, prefix string, times timeRange) (jobs []*loggedJob, err error) {
	exists := group == defaultLogGroup
	collect := func(j *loggedJob) bool {
		exists = exists || j.mayHave(call, group, "")
		if j.mayHave(call, group, prefix) {
			jobs = append(jobs, j)
		}
		return true
	}
	if id, ok := jobOfStreamPrefix(call, prefix); ok {
		_, err = c.visitJobs(ctx, []string{id}, collect)
	} else {
		err = c.walkJobs(ctx, times, collect)
	}
	if err == nil && !exists {
		err = c.walkJobs(ctx, timeRange{0, endOfTime}, func(j *loggedJob) bool {
			exists = j.mayHave(call, group, "")
			return !exists
		})
	}
	if err == nil && !exists {
		return nil, errNoLogGroup
	}
	return jobs, err
}

// jobOfStreamPrefix returns Volley's id of the job whose whole UUID a prefix of stream names has.
func jobOfStreamPrefix(call *Call, prefix string) (id string, ok bool) {
	const uuidLength = 36
	taskID := prefix[strings.LastIndexByte(prefix, '/')+1:]
	if len(taskID) < uuidLength || !strings.HasSuffix(prefix, "/default/"+taskID) {
		return "", false
	}
	return awsid.ParseJobID(call.JobPrefix, taskID[:uuidLength])
}

// listStreams returns the streams of jobs for which keep is true, in any order.
func (c logCatalog) listStreams(ctx context.Context, call *Call, jobs []*loggedJob, keep func(*logStream) bool) ([]*logStream, error) {
	var streams []*logStream
	add := func(j *loggedJob, tasks ...*volleyv1.Child) {
		for _, task := range tasks {
			for _, s := range j.streamsOf(call, task) {
				if keep(s) {
					streams = append(streams, s)
				}
			}
		}
	}
	for _, j := range jobs {
		if j.onlyTask != nil {
			add(j, j.onlyTask)
			continue
		}
		request := &volleyv1.ListChildrenRequest{JobId: j.job.GetId(), PageSize: nativePageSize}
		for {
			r, err := c.jobs.ListChildren(ctx, request)
			if status.Code(err) == codes.NotFound {
				break // it was deleted meanwhile
			} else if err != nil {
				return nil, err
			}
			add(j, r.GetChildren()...)
			if len(streams) > maxListedStreams {
				return nil, invalidParameter("more than %d log streams would have to be searched: name streams, or give a longer prefix or a later startTime", maxListedStreams)
			}
			// Most tasks of so large an array may never have run: a page of those begins a gap, which is skipped.
			// Elsewhere waiting tasks are listed too, since they may wait for a retry.
			request.States = nil
			if j.job.GetSize() > maxListedStreams && !slices.ContainsFunc(r.GetChildren(), func(t *volleyv1.Child) bool { return len(t.GetAttempts()) > 0 }) {
				request.States = []volleyv1.JobState{stateRunning, stateSucceeded, stateFailed}
			}
			if request.PageToken = r.GetNextPageToken(); request.GetPageToken() == "" {
				break
			}
		}
	}
	return streams, nil
}
