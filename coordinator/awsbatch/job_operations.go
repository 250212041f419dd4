// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// jobOperations describes, cancels and terminates jobs, and assembles the other operations on jobs.
type jobOperations struct {
	api    *clients
	reader *jobReader
}

func newJobOperations(api *clients) *jobOperations {
	return &jobOperations{api: api, reader: &jobReader{api: api}}
}

func (o *jobOperations) operations() map[string]operation {
	return map[string]operation{
		"SubmitJob":           (&jobSubmitter{api: o.api}).submitJob,
		"CheckJob":            (&jobSubmitter{api: o.api}).checkJob,
		"DescribeJobs":        o.describeJobs,
		"ListJobs":            (&jobLister{api: o.api, reader: o.reader}).listJobs,
		"CancelJob":           jsonOperation(o.cancelJob),
		"TerminateJob":        jsonOperation(o.terminateJob),
		"CancelJobs":          jsonOperation(stopEach(o.cancelJob)),
		"TerminateJobs":       jsonOperation(stopEach(o.terminateJob)),
		"GetJobQueueSnapshot": jsonOperation((&queueSnapshotter{api: o.api, reader: o.reader}).getJobQueueSnapshot),
	}
}

// describeJobs is no jsonOperation, which would read its response once more.
func (o *jobOperations) describeJobs(ctx context.Context, call *Call, body []byte) ([]byte, error) {
	asked, err := parseJobIDList(body)
	if err != nil {
		return nil, badJSON(err)
	}
	if asked == nil {
		return nil, clientError("jobs is required: it lists the ids of the jobs")
	}
	if most := call.Settings.GetMaxIdsPerCall(); len(asked) > int(most) {
		return nil, clientError("Maximum number of jobs supported is %d", most)
	}
	ids := asked[:0]
	for _, id := range asked {
		if native, ok := nativeJobID(call, id); ok {
			ids = append(ids, native)
		}
	}
	views, err := o.reader.readJobs(ctx, call, ids, true)
	if err != nil {
		return nil, err
	}
	return append(appendList([]byte(`{"jobs":`), views, newJobWriter(call).appendDetail), '}'), nil
}

type stopJobRequest struct {
	JobID  string `json:"jobId"`
	Reason string `json:"reason"`
}

func (o *jobOperations) cancelJob(ctx context.Context, call *Call, r *stopJobRequest) (struct{}, error) {
	v, err := o.findJobToStop(ctx, call, r)
	// Volley would let it run too, but not retry it.
	if v == nil || !v.job.GetReadOnly() && v.isTooLateToCancel() {
		return struct{}{}, err
	}
	_, err = o.api.jobs.CancelJob(ctx, &volleyv1.CancelJobRequest{JobId: v.nativeID(), Reason: r.Reason})
	return struct{}{}, ignoreDeletedJob(err)
}

func (o *jobOperations) terminateJob(ctx context.Context, call *Call, r *stopJobRequest) (struct{}, error) {
	v, err := o.findJobToStop(ctx, call, r)
	if v == nil || !v.job.GetReadOnly() && hasEnded(v.state()) {
		return struct{}{}, err
	}
	_, err = o.api.jobs.TerminateJob(ctx, &volleyv1.TerminateJobRequest{JobId: v.nativeID(), Reason: r.Reason})
	return struct{}{}, ignoreDeletedJob(err)
}

// findJobToStop returns nil for an unknown job, which is no error in AWS Batch.
func (o *jobOperations) findJobToStop(ctx context.Context, call *Call, r *stopJobRequest) (*jobView, error) {
	switch {
	case r.JobID == "":
		return nil, clientError("Job ID is required.")
	case r.Reason == "":
		return nil, clientError("Reason is required.")
	}
	id, ok := nativeJobID(call, r.JobID)
	if !ok {
		return nil, nil //nolint:nilnil // see above
	}
	views, err := o.reader.readJobs(ctx, call, []string{id}, false)
	if len(views) == 0 {
		return nil, err
	}
	return &views[0], nil
}

func ignoreDeletedJob(err error) error {
	if status.Code(err) == codes.NotFound {
		return nil
	}
	return err
}
