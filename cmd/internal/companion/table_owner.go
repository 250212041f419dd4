// SPDX-License-Identifier: Apache-2.0

package companion

import (
	"context"
	"strings"

	"github.com/volley-batch/volley/internal/data/tablefolder"
	"github.com/volley-batch/volley/internal/job/provenance"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// setTableOwner completes o with who the served job belongs to, and with the ways to ask about other jobs.
func setTableOwner(ctx context.Context, t Task, o *tablefolder.Options) error {
	info, err := t.Client.ServerInfo(ctx)
	if err != nil {
		return err
	}
	o.Owner = tableOwner(info.GetClusterId(), t.User, t.Spec)
	setTableHome(o, t.Spec, newJobFinder(ctx, t.Client))
	runs := &runSource{client: t.Client}
	o.ReadBlob = runs.readBlob
	o.DescribeJob = runs.describeJob
	o.FindOwner = func(ctx context.Context, id string) (*tablefolder.Owner, error) {
		jobs, err := t.Client.Describe(ctx, true, id)
		if err != nil || len(jobs) == 0 {
			return nil, err
		}
		// The number may be from another cluster. Of a private job, only name and user can be seen.
		job, spec := jobs[0].GetJob(), jobs[0].GetSpec()
		if job.GetName() != o.JobName || !job.GetHidden() && spec.GetResults().GetTo() != o.To {
			return nil, nil
		}
		return new(tableOwner(info.GetClusterId(), job.GetUser(), spec)), nil
	}
	return nil
}

func tableOwner(cluster, user string, spec *volleyv1.JobSpec) tablefolder.Owner {
	o := tablefolder.Owner{Cluster: cluster, User: user, Dir: spec.GetSubmitDir()}
	o.Folder, o.Project = provenance.GlobalMarks(spec, cluster)
	if place, ok := strings.CutPrefix(spec.GetResults().GetTo(), o.Dir+"/"); ok {
		o.Project = append(o.Project, "holds "+place) // a copy of the project has its own copy of the table
	}
	return o
}
