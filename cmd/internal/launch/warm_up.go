// SPDX-License-Identifier: Apache-2.0

package launch

import (
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/cluster/credential"
	"github.com/volley-batch/volley/internal/cluster/idempotency"
	"github.com/volley-batch/volley/internal/job/fields"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// warmUp builds, in the order of their use, the tables that the first calls to a coordinator would build: above all
// protobuf's descriptors and coders. They are an eighth of a small submit, and another core has time for them while the
// job file is read.
func warmUp() {
	idempotency.Writes(volleyv1.ClusterService_GetServerInfo_FullMethodName)
	proto.Size(&volleyv1.GetServerInfoResponse{})
	spec := &volleyv1.JobSpec{Provenance: &volleyv1.Provenance{}}
	fields.NeedOfCoordinator(spec)
	proto.Size(&volleyv1.SubmitJobRequest{Spec: spec})
	credential.LoginName()
}
