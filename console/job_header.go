// SPDX-License-Identifier: Apache-2.0

package console

import (
	"github.com/volley-batch/volley/client"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// A jobHeader is the top of each page of a job.
type jobHeader struct {
	*request
	Job  *volleyv1.Job
	Spec *volleyv1.JobSpec
	Tab  string
}

func readJobHeader(r *request, tab string) (*jobHeader, error) {
	d, err := r.client.Job(r.Context(), client.Ref{ID: r.PathValue("job")})
	return &jobHeader{r, d.GetJob(), d.GetSpec(), tab}, err
}
