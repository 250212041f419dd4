// SPDX-License-Identifier: Apache-2.0

package console

import (
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type flowsPage struct {
	*request
	Flows     []*volleyv1.Job
	NextToken string
}

func readFlows(r *request) (*page, error) {
	req := &volleyv1.ListJobsRequest{Flows: true, PageSize: pagedRows, PageToken: r.Query("after")}
	flows, err := listJobPage(r, req)
	return &page{Template: "flows.html", Title: r.T("Flows"), Data: flowsPage{r, flows, req.GetPageToken()}}, err
}
