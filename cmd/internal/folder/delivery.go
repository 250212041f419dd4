// SPDX-License-Identifier: Apache-2.0

package folder

import (
	"context"

	"github.com/volley-batch/volley/cmd/internal/download"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Deliver is download.Deliver through this session. It does nothing for the job of another user, even if the caller is an
// admin: the job chooses where files go.
func (s *Session) Deliver(ctx context.Context, job *volleyv1.Job, d download.Delivery) (*download.Report, error) {
	user, err := s.CertifiedUser(ctx)
	if err != nil || (user != nil && user.GetName() != job.GetUser()) {
		return nil, err
	}
	d.Client = s.Client
	d.StateDir = s.Dir()
	d.CopyLocal = s.LocalBlobCopier()
	return download.Deliver(ctx, d, job.GetId())
}
