// SPDX-License-Identifier: Apache-2.0

package companion

import (
	"context"
	"strconv"
	"sync"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/data/tablefolder"
	"github.com/volley-batch/volley/internal/job/provenance"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// setTableHome lets a job that a task has submitted continue the tables of that task's project. o.Owner must be set.
func setTableHome(o *tablefolder.Options, spec *volleyv1.JobSpec, findJob func(uint64) provenance.OuterJob) {
	homes := provenance.HomeFinder{FindJob: findJob, Cluster: o.Owner.Cluster}
	home := homes.HomeOf(spec)
	if home.Copy.Path != "" {
		o.Owner.HomeDir = home.Dir
		o.Owner.HomeProject = home.Marks
	}
	o.SharesHome = func(earlier *tablefolder.Owner) bool {
		return !provenance.HaveOtherIndexes(spec.GetSubmitDir(), earlier.Dir) && provenance.SameHome(home, homeOfOwner(homes, earlier))
	}
}

func homeOfOwner(homes provenance.HomeFinder, o *tablefolder.Owner) provenance.Home {
	folder := provenance.TaskFolderAround(o.Dir)
	switch {
	case o.HomeDir != "":
		return provenance.Home{Dir: o.HomeDir, Marks: o.HomeProject, Copy: folder}
	case folder.Path != "" && o.Cluster == homes.Cluster: // versions before 0.5.0 note no home
		return homes.HomeOf(&volleyv1.JobSpec{SubmitDir: o.Dir})
	default:
		return provenance.Home{Dir: o.Dir, Marks: o.Project, Copy: folder}
	}
}

// newJobFinder asks only once for each job, since a table has an owner for each part. It is safe for concurrent use.
func newJobFinder(ctx context.Context, c *client.Client) func(uint64) provenance.OuterJob {
	var mu sync.Mutex
	known := map[uint64]provenance.OuterJob{}
	return func(id uint64) provenance.OuterJob {
		mu.Lock()
		defer mu.Unlock()
		if _, isKnown := known[id]; !isKnown {
			d, _ := c.Job(ctx, client.Ref{ID: strconv.FormatUint(id, 10)}) // it may have aged, or be private
			known[id] = provenance.OuterJob{
				Spec: d.GetSpec(), StartSubdir: sharding.StartSubdir(d.GetSpec()), CreatedAt: d.GetJob().GetCreatedAt(), StoppedAt: d.GetJob().GetStoppedAt(),
			}
		}
		return known[id]
	}
}
