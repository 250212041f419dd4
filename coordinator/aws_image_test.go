// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/image"
	"github.com/volley-batch/volley/internal/image/imagetest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestOnlyOperatorsReachPrivateRegistries: the leader judges by the caller, not by the coordinator that forwards.
func TestOnlyOperatorsReachPrivateRegistries(t *testing.T) {
	t.Parallel()
	g, ctx, registry := newGuarded(t), limit(t), imagetest.NewRegistry(t)
	name := registry.Push("app:1", imagetest.Image{Layers: []imagetest.Layer{imagetest.Tar()}, Cmd: []string{"serve"}})
	submitted := func(role pki.Role) *volleyv1.JobSpec {
		c := client.New(g.at(g.follower(), role, "ann"))
		var job *volleyv1.SubmitJobResponse
		every(t, "format 7 is written", func() bool {
			job, _ = c.Submit(ctx, client.Submission{Spec: &volleyv1.JobSpec{Name: "j", Aws: &volleyv1.AwsJob{}, Container: &volleyv1.Container{Image: &volleyv1.Image{Name: name}}}})
			return job != nil
		})
		return orFail[[]*volleyv1.JobDetail](t)(c.Describe(ctx, true, job.GetJobId()))[0].GetSpec()
	}
	if spec := submitted(pki.Submitter); !strings.Contains(spec.GetAws().GetStartError(), image.PrivateVariable) || registry.Gets("1") != 0 {
		t.Errorf("a submitter's job, after %d requests: %v", registry.Gets("1"), spec)
	}
	if spec := submitted(pki.Operator); spec.GetContainer().GetImage().GetDigest() == "" {
		t.Errorf("an operator's job: %v", spec)
	}
}
