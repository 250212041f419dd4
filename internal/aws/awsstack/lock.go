// SPDX-License-Identifier: Apache-2.0

package awsstack

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// lockPrefix begins the names of the records that are locks. No stack has a '.' in its name.
	lockPrefix = "lock."
	// A holder changes its record every lockRenewal. One that a waiter has seen unchanged for lockExpiry is left
	// from a crash. So the clocks of two machines are never compared.
	lockRenewal = 3 * time.Second
	lockExpiry  = 20 * time.Second
	// lockPoll is the mean time between two looks of a waiter.
	lockPoll = 200 * time.Millisecond
)

var errLockLost = errors.New("this apply has been silent for too long, and another one has taken over")

// lockText is the JSON of a lock's record.
type lockText struct {
	Stack    string `json:"stack"`
	Renewals int    `json:"renewals"`
}

// lock keeps all applies of a cluster apart, also those of different stacks, which compete for names and exports.
//
// Records have no compare-and-swap, so each contender writes one of its own name, and has the lock if it then finds no other.
// Thus whoever removes an expired record cannot remove that of the next holder.
type lock struct {
	records volleyv1.AwsServiceClient
	name    string
	stop    context.CancelFunc
	renewer sync.WaitGroup

	mu   sync.Mutex
	text lockText
	// renewedAt is by the wall clock, which unlike the monotonic one goes on while a laptop sleeps.
	renewedAt time.Time
}

// acquireLock waits for the lock. It calls waiting, once, with the stack of another holder.
func acquireLock(ctx context.Context, records volleyv1.AwsServiceClient, stack string, waiting func(stack string)) (*lock, error) {
	l := &lock{records: records, name: lockPrefix + rand.Text(), text: lockText{Stack: stack}, stop: func() {}}
	firstSeen := map[string]time.Time{}
	for told := false; ; {
		holder, err := l.findOtherHolder(ctx, firstSeen)
		if err == nil && holder == nil {
			if err = l.writeLockRecord(ctx, volleyv1.PutMode_PUT_MODE_UNSPECIFIED); err == nil {
				holder, err = l.findOtherHolder(ctx, firstSeen)
			}
			if err == nil && holder == nil {
				l.startRenewing(ctx)
				return l, nil
			}
			l.release(ctx)
		}
		if err != nil {
			return nil, fmt.Errorf("lock the stack %s: %w", stack, err)
		}
		if !told && waiting != nil {
			told = true
			waiting(holder.Stack)
		}
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-time.After(mathrand.N(2 * lockPoll)): // At random, so that two that have met do not meet again.
		}
	}
}

// findOtherHolder returns the lock of another apply, or nil, and removes expired ones. firstSeen is by name and text of a record.
func (l *lock) findOtherHolder(ctx context.Context, firstSeen map[string]time.Time) (other *lockText, _ error) {
	list, err := l.records.ListAwsRecords(ctx, &volleyv1.ListAwsRecordsRequest{Kind: stackKind})
	if err != nil {
		return nil, err
	}
	for _, r := range list.GetRecords() {
		if !strings.HasPrefix(r.GetName(), lockPrefix) || r.GetName() == l.name {
			continue
		}
		key := r.GetName() + r.GetJson()
		if firstSeen[key].IsZero() {
			firstSeen[key] = time.Now()
		}
		if time.Since(firstSeen[key]) < lockExpiry {
			other = &lockText{}
			_ = json.Unmarshal([]byte(r.GetJson()), other) // It is only for a message.
			continue
		}
		if _, err := l.records.DeleteAwsRecord(ctx, &volleyv1.DeleteAwsRecordRequest{Kind: stackKind, Name: r.GetName()}); err != nil && status.Code(err) != codes.NotFound {
			return nil, err
		}
	}
	return other, nil
}

func (l *lock) writeLockRecord(ctx context.Context, mode volleyv1.PutMode) error {
	l.text.Renewals++
	text, _ := json.Marshal(l.text) // It has a text and a number.
	began := time.Now().Round(0)
	_, err := l.records.PutAwsRecord(ctx, &volleyv1.PutAwsRecordRequest{Mode: mode, Record: &volleyv1.AwsRecord{Kind: stackKind, Name: l.name, Json: string(text)}})
	if err == nil {
		l.renewedAt = began
	}
	return err
}

// renewIfDue renews the lock if that is due. It is called before each call, so that a process that was suspended writes no more.
func (l *lock) renewIfDue(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.renewedAt).Abs() < lockRenewal {
		return nil
	}
	err := l.writeLockRecord(ctx, volleyv1.PutMode_PUT_MODE_UPDATE)
	if status.Code(err) == codes.NotFound {
		return errLockLost
	}
	return err
}

// startRenewing keeps the lock through a long operation, such as the termination of many jobs.
func (l *lock) startRenewing(ctx context.Context) {
	ctx, l.stop = context.WithCancel(ctx)
	l.renewer.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(lockRenewal):
				_ = l.renewIfDue(ctx) // The next call meets the error.
			}
		}
	})
}

// release also works after Ctrl-C. If it fails, the lock expires.
func (l *lock) release(ctx context.Context) {
	l.stop()
	l.renewer.Wait()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lockRenewal)
	defer cancel()
	_, _ = l.records.DeleteAwsRecord(ctx, &volleyv1.DeleteAwsRecordRequest{Kind: stackKind, Name: l.name})
}

// lockedConn is a connection on which only the holder of the lock gets through.
type lockedConn struct {
	grpc.ClientConnInterface
	lock *lock
}

// Invoke implements grpc.ClientConnInterface.
func (c lockedConn) Invoke(ctx context.Context, method string, request, response any, opts ...grpc.CallOption) error {
	if err := c.lock.renewIfDue(ctx); err != nil {
		return err
	}
	return c.ClientConnInterface.Invoke(ctx, method, request, response, opts...)
}
