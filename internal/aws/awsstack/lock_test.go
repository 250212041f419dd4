// SPDX-License-Identifier: Apache-2.0

package awsstack

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// slowRecords keeps records in memory. Each call takes a while, so that contenders meet.
type slowRecords struct {
	volleyv1.AwsServiceClient
	mu     sync.Mutex
	byName map[string]*volleyv1.AwsRecord
}

func (s *slowRecords) begin() (end func()) {
	<-time.After(time.Millisecond)
	s.mu.Lock()
	return s.mu.Unlock
}

func (s *slowRecords) PutAwsRecord(_ context.Context, r *volleyv1.PutAwsRecordRequest, _ ...grpc.CallOption) (*volleyv1.PutAwsRecordResponse, error) {
	defer s.begin()()
	if r.GetMode() == volleyv1.PutMode_PUT_MODE_UPDATE && s.byName[r.GetRecord().GetName()] == nil {
		return nil, status.Error(codes.NotFound, "no such record")
	}
	s.byName[r.GetRecord().GetName()] = r.GetRecord()
	return &volleyv1.PutAwsRecordResponse{}, nil
}

func (s *slowRecords) DeleteAwsRecord(_ context.Context, r *volleyv1.DeleteAwsRecordRequest, _ ...grpc.CallOption) (*volleyv1.DeleteAwsRecordResponse, error) {
	defer s.begin()()
	delete(s.byName, r.GetName())
	return &volleyv1.DeleteAwsRecordResponse{}, nil
}

func (s *slowRecords) ListAwsRecords(context.Context, *volleyv1.ListAwsRecordsRequest, ...grpc.CallOption) (*volleyv1.ListAwsRecordsResponse, error) {
	defer s.begin()()
	return &volleyv1.ListAwsRecordsResponse{Records: withWritten(nil, s.byName, (*volleyv1.AwsRecord).GetName)}, nil
}

func TestLockHasOneHolderAndExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, records := t.Context(), &slowRecords{byName: map[string]*volleyv1.AwsRecord{}}
		suspended, err := acquireLock(ctx, records, "s", nil)
		if err != nil {
			t.Fatal(err)
		}
		suspended.stop()
		began := time.Now()
		var holders, waiters atomic.Int32
		var contenders sync.WaitGroup
		for range 5 {
			contenders.Go(func() {
				l, err := acquireLock(ctx, records, "other", func(stack string) {
					if stack == "s" {
						waiters.Add(1)
					}
				})
				if err != nil {
					t.Error(err)
					return
				}
				if n := holders.Add(1); n != 1 || time.Since(began) < lockExpiry {
					t.Errorf("%d hold the lock after %v", n, time.Since(began))
				}
				<-time.After(2 * lockExpiry)
				holders.Add(-1)
				l.release(ctx)
			})
		}
		contenders.Wait()
		if err := suspended.renewIfDue(ctx); !errors.Is(err, errLockLost) || waiters.Load() != 5 || len(records.byName) > 0 {
			t.Errorf("the first holder gets %v; %d have waited for it; left: %v", err, waiters.Load(), records.byName)
		}
	})
}
