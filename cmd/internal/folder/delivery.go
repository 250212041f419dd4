// SPDX-License-Identifier: Apache-2.0

package folder

import (
	"context"
	"strings"

	"github.com/volley-batch/volley/cmd/internal/download"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Deliver is download.Deliver through this session. It does nothing for the job of another user, even if the caller is an
// admin: the job chooses where files go.
func (s *Session) Deliver(ctx context.Context, job *volleyv1.Job, d download.Delivery) (*download.Report, error) {
	user, err := s.CertifiedUser(ctx)
	if err != nil {
		return nil, err
	}
	d.Owner = user.GetName()
	d.Client = s.Client
	d.StateDir = s.Dir()
	d.CopyLocal = s.LocalBlobCopier()
	return download.Deliver(ctx, d, job.GetId())
}

// deliverUnattended is for a job that no command follows. `volley show` names the files that have failed, and `volley wait`
// tries them again.
func deliverUnattended(ctx context.Context, s *Session, job *volleyv1.Job) {
	report, err := s.Deliver(ctx, job, download.Delivery{})
	if log := s.opener.Program.Logger; log != nil && (err != nil || len(report.Lines()) > 0) {
		log.Info("delivered the files of a job", "job", job.GetId(), "files", strings.Join(report.Lines(), "; "), "error", err)
	}
}
