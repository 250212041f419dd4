// SPDX-License-Identifier: Apache-2.0

package companion

import (
	"testing"

	"github.com/volley-batch/volley/internal/data/tablefolder"
	"github.com/volley-batch/volley/internal/job/provenance"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestJobOfTaskContinuesTablesOfItsProject(t *testing.T) {
	t.Parallel()
	const work = "/p/.volley/worker/work/"
	projects := map[uint64]string{1: "/p", 2: "/q", 9: "/p"}
	o := tablefolder.Options{Owner: tablefolder.Owner{Cluster: "c"}}
	setTableHome(&o, &volleyv1.JobSpec{SubmitDir: work + "9/0.1"}, func(id uint64) provenance.OuterJob {
		return provenance.OuterJob{Spec: &volleyv1.JobSpec{SubmitDir: projects[id]}}
	})
	for _, tc := range []struct {
		name    string
		earlier tablefolder.Owner
		want    bool
	}{
		{"by hand", tablefolder.Owner{Dir: "/p"}, true},
		{"another project by hand", tablefolder.Owner{Dir: "/q"}, false},
		{"noted home", tablefolder.Owner{Dir: "/node/work/5/0.1", HomeDir: "/p"}, true},
		{"noted other home", tablefolder.Owner{Dir: work + "5/0.1", HomeDir: "/q"}, false},
		{"another task of the sweep", tablefolder.Owner{Dir: work + "9/1.1", HomeDir: "/p"}, false},
		{"older version", tablefolder.Owner{Cluster: "c", Dir: work + "1/0.1"}, true},
		{"older version, aged job", tablefolder.Owner{Cluster: "c", Dir: work + "5/0.1"}, true},
		{"older version, another project", tablefolder.Owner{Cluster: "c", Dir: work + "2/0.1"}, false},
		{"older version, another state", tablefolder.Owner{Cluster: "d", Dir: "/q/.volley/worker/work/1/0.1"}, false},
	} {
		if got := o.SharesHome(&tc.earlier); got != tc.want {
			t.Errorf("%s: got %t", tc.name, got)
		}
	}
}
