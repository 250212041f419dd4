// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"context"
	"fmt"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/download"
	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// warnOfUndelivered is for an ended dependency, which may be nil, whose files no command has put into the project yet.
func warnOfUndelivered(ctx context.Context, c *client.Client, ended *volleyv1.JobDetail, l *jobfile.Loaded) *volleyv1.Finding {
	paths := download.ListUndelivered(ctx, c, ended)
	read := []string{l.Spec.GetSpace().GetMap().GetOver()}
	for _, in := range l.Spec.GetInputs() {
		if in.GetRole() != volleyv1.InputRole_INPUT_ROLE_EXTRA && !sharding.IsEmptyDir(in) {
			read = append(read, sharding.InputName(in))
		}
	}
	for _, name := range read {
		if name != "" && provenance.FindMatch(provenance.AbsolutePath(l.Spec, name), paths) != "" {
			id := ended.GetJob().GetId()
			return finding.ReadBeforeDelivery.New(name, fmt.Sprintf("%s reads %s, and what job %s has written there has not reached the project", l.Spec.GetName(), name, id), "writer", id)
		}
	}
	return nil
}

// deliverBeforeRecords lets a map on the user's machine find the files that its dependencies or earlier steps have written.
func deliverBeforeRecords(ctx context.Context, c *client.Client, d *volleyv1.JobDetail) error {
	if spec := d.GetSpec(); spec.GetDeferred().GetRecords() == nil || len(spec.GetBaseEnv()) == 0 {
		return nil
	}
	var writers []string
	if d.GetSpec().GetStepOf() != nil {
		writers = append(writers, d.GetJob().GetId()) // it stands for its flow
	}
	for _, dependency := range d.GetDependsOn() {
		if jobOf(dependency) != "" {
			writers = append(writers, jobOf(dependency))
		}
	}
	for _, id := range writers {
		if _, err := download.Deliver(ctx, download.Delivery{Client: c, Owner: d.GetJob().GetUser()}, id); err != nil && client.Kind(err) != client.NotFound {
			return err
		}
	}
	return nil
}
