// SPDX-License-Identifier: Apache-2.0

package answers

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/sys/clock"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const retryPause = 100 * time.Millisecond

// Store is the client of the coordinator's AnswerService. It is safe for concurrent use.
type Store struct {
	// AwaitConn blocks until there is a connection. It is called for each try.
	AwaitConn func(context.Context) (grpc.ClientConnInterface, error)
	Log       *slog.Logger

	warnedJob atomic.Uint64 // the last job for which a failed put was logged
}

func keyOf(c *Call) *volleyv1.AnswerKey {
	name := sha256.Sum256(c.digest[:])
	return &volleyv1.AnswerKey{Limit: c.request.Limit, Request: name[:], IsGet: c.request.Kind == Get}
}

func (s *Store) takeAnswer(ctx context.Context, c *Call) (*volleyv1.Answer, time.Duration, error) {
	var taken *volleyv1.TakeAnswerResponse
	err := s.callUntilReached(ctx, func(service volleyv1.AnswerServiceClient) (err error) {
		taken, err = service.TakeAnswer(ctx, &volleyv1.TakeAnswerRequest{Key: keyOf(c), Caller: c.caller})
		return err
	})
	if err != nil {
		return nil, 0, fmt.Errorf("the kept answers of limit %s cannot be read, so the request was not sent: %w", c.request.Limit, err)
	}
	if len(taken.GetSealed()) == 0 {
		return nil, 0, nil
	}
	answer, err := unsealAnswer(taken.GetSealed(), c.digest)
	if err != nil {
		s.Log.Warn("a kept answer is damaged, and is asked for again", "job", c.request.Job, "limit", c.request.Limit, "error", err)
		return nil, 0, nil
	}
	return answer, time.Duration(taken.GetAgeMs()) * time.Millisecond, nil
}

func (s *Store) putAnswer(ctx context.Context, c *Call, answer *volleyv1.Answer) error {
	sealed, err := sealAnswer(answer, c.digest)
	if err != nil {
		return err
	}
	err = s.callUntilReached(ctx, func(service volleyv1.AnswerServiceClient) error {
		_, err := service.PutAnswer(ctx, &volleyv1.PutAnswerRequest{Key: keyOf(c), Caller: c.caller, Sealed: sealed})
		return err
	})
	if err != nil && s.warnedJob.Load() != c.request.Job {
		s.warnedJob.Store(c.request.Job)
		s.Log.Warn("cannot keep an answer", "job", c.request.Job, "limit", c.request.Limit, "error", err)
	}
	return err
}

// callUntilReached waits for a coordinator as long as a request for a permit would.
func (s *Store) callUntilReached(ctx context.Context, try func(volleyv1.AnswerServiceClient) error) error {
	for {
		conn, err := s.AwaitConn(ctx)
		if err != nil {
			return err
		}
		switch result := status.Convert(try(volleyv1.NewAnswerServiceClient(conn))); result.Code() {
		case codes.OK:
			return nil
		case codes.Unavailable, codes.Canceled: // its connection was closed
		default:
			return errors.New(result.Message())
		}
		if err := clock.Sleep(ctx, retryPause); err != nil {
			return err
		}
	}
}
