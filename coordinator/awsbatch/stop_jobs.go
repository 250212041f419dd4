// SPDX-License-Identifier: Apache-2.0

package awsbatch

import (
	"context"
	"net/http"
	"sync"
	"unicode/utf8"

	"github.com/volley-batch/volley/internal/aws/awsid"
)

const (
	// maxJobsToStop bounds the ids of CancelJobs and TerminateJobs.
	maxJobsToStop = 50
	// maxStopReason is in characters.
	maxStopReason = 1024
)

type stopJobsRequest struct {
	Jobs   []string `json:"jobs"`
	Reason string   `json:"reason"`
}

type stopJobsResponse struct {
	Successful []string       `json:"successful"`
	Errors     []stopJobError `json:"errors"`
}

type stopJobError struct {
	Job     string `json:"job"`
	Code    string `json:"code"`
	Message string `json:"message"`
}

// stopEach makes CancelJobs of CancelJob, and TerminateJobs of TerminateJob. Each job has its own result.
func stopEach(stop func(context.Context, *Call, *stopJobRequest) (struct{}, error)) func(context.Context, *Call, *stopJobsRequest) (*stopJobsResponse, error) {
	return func(ctx context.Context, call *Call, r *stopJobsRequest) (*stopJobsResponse, error) {
		if err := r.check(); err != nil {
			return nil, err
		}
		// All at once, so that they share their waits for the disk.
		failures := make([]error, len(r.Jobs))
		var calls sync.WaitGroup
		for n, id := range r.Jobs {
			if _, ok := nativeJobID(call, id); !ok && !awsid.LooksLikeJobID(awsid.Name(awsid.Job, id)) {
				failures[n] = &Error{Code: "ValidationException", Message: "This is not a job id: use the jobId that SubmitJob or ListJobs gives"}
				continue
			}
			calls.Go(func() { _, failures[n] = stop(ctx, call, &stopJobRequest{JobID: id, Reason: r.Reason}) })
		}
		calls.Wait()
		response := &stopJobsResponse{Successful: []string{}, Errors: []stopJobError{}}
		for n, id := range r.Jobs {
			if failures[n] == nil {
				response.Successful = append(response.Successful, id)
			} else {
				response.Errors = append(response.Errors, newStopJobError(id, toError(failures[n])))
			}
		}
		return response, nil
	}
}

func (r *stopJobsRequest) check() error {
	switch length := utf8.RuneCountInString(r.Reason); {
	case r.Jobs == nil:
		return clientError("jobs is required: it lists the ids of the jobs")
	case len(r.Jobs) > maxJobsToStop:
		return clientError("Maximum number of jobs supported is %d, got %d", maxJobsToStop, len(r.Jobs))
	case length == 0:
		return clientError("Reason is required.")
	case length > maxStopReason:
		return clientError("reason has %d characters, at most %d are allowed", length, maxStopReason)
	}
	return nil
}

func newStopJobError(id string, e *Error) stopJobError {
	if e.Status == http.StatusForbidden {
		return stopJobError{Job: id, Code: "AccessDenied", Message: e.Message}
	}
	return stopJobError{Job: id, Code: e.Code, Message: e.Message}
}
