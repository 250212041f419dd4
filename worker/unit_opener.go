// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// openUnitPause is the time between two tries while no coordinator answers.
const openUnitPause = 200 * time.Millisecond

// newUnitOpener returns executor.Agent.OpenUnit.
func newUnitOpener(l *link) func(context.Context, *volleyv1.OpenUnitRequest) (*volleyv1.OpenUnitResponse, error) {
	return func(ctx context.Context, req *volleyv1.OpenUnitRequest) (*volleyv1.OpenUnitResponse, error) {
		for {
			conn, err := l.awaitConn(ctx)
			if err != nil {
				return nil, err
			}
			switch answer, err := volleyv1.NewUnitServiceClient(conn).OpenUnit(ctx, req); status.Code(err) {
			case codes.OK:
				return answer, nil
			case codes.Unavailable, codes.Canceled: // its connection was closed
			default:
				return nil, errors.New(status.Convert(err).Message())
			}
			if err := clock.Sleep(ctx, openUnitPause); err != nil {
				return nil, err
			}
		}
	}
}
