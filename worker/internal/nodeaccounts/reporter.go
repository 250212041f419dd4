// SPDX-License-Identifier: Apache-2.0

package nodeaccounts

import (
	"context"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// How often accounts are looked up again. Jobs may wait for a refused one.
const (
	refusedInterval  = 10 * time.Second
	acceptedInterval = time.Minute
)

// Reporter answers ConnectResponse.wanted_accounts.
type Reporter struct {
	wanted atomic.Pointer[volleyv1.WantedAccounts]
	asked  chan struct{}
	news   atomic.Pointer[volleyv1.NodeAccounts]
}

// NewReporter returns one that was asked nothing yet.
func NewReporter() *Reporter { return &Reporter{asked: make(chan struct{}, 1)} }

// SetWanted replaces the accounts to look up, unless wanted is nil.
func (r *Reporter) SetWanted(wanted *volleyv1.WantedAccounts) {
	if wanted == nil {
		return
	}
	r.wanted.Store(wanted)
	select {
	case r.asked <- struct{}{}:
	default:
	}
}

// TakeNews returns the answer that is not sent yet, or nil.
func (r *Reporter) TakeNews() *volleyv1.NodeAccounts { return r.news.Swap(nil) }

// Run works until ctx ends. check says why tasks cannot run as an account, and notify is called when there is news.
func (r *Reporter) Run(ctx context.Context, check func(account string) error, notify func()) {
	var last *volleyv1.NodeAccounts
	var again <-chan time.Time
	acceptedUntil := map[string]time.Time{}
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.asked:
			last = nil
			clear(acceptedUntil)
		case <-again:
		}
		report := &volleyv1.NodeAccounts{}
		for _, name := range r.wanted.Load().GetNames() {
			if ctx.Err() != nil {
				return
			}
			account := &volleyv1.NodeAccount{Name: name}
			report.Accounts = append(report.Accounts, account)
			if time.Now().Before(acceptedUntil[name]) {
				continue
			}
			if err := check(name); err != nil {
				account.Refusal = strings.TrimPrefix(err.Error(), "account "+name+": ")
			} else {
				acceptedUntil[name] = time.Now().Add(acceptedInterval)
			}
		}
		if !proto.Equal(report, last) {
			last = report
			r.news.Store(report)
			notify()
		}
		again = time.After(refusedInterval)
	}
}
