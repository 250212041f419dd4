// SPDX-License-Identifier: Apache-2.0

package nodeaccounts

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/sys/unixaccount"
	"github.com/volley-batch/volley/internal/text"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// How often accounts are looked up again. Jobs may wait for a refused one.
const (
	refusedInterval  = 10 * time.Second
	acceptedInterval = time.Minute
)

// maxMissingBytes keeps the answer about thousands of accounts within what the coordinator takes.
const maxMissingBytes = 160

// Reporter answers ConnectResponse.wanted_accounts.
type Reporter struct {
	homes  *Homes
	wanted atomic.Pointer[volleyv1.WantedAccounts]
	asked  chan struct{}

	mu      sync.Mutex
	answers map[string]answer
	// names are those of the last complete round, and last is what was made of their answers; nil: the coordinator awaits one.
	names []string
	last  *volleyv1.NodeAccounts
	news  atomic.Pointer[volleyv1.NodeAccounts]
}

// answer is what is known of one account.
type answer struct {
	account       *unixaccount.Account // nil: it is refused
	refusal       string
	acceptedUntil time.Time
	home          Home
}

// NewReporter returns one that was asked nothing yet.
func NewReporter(homes *Homes) *Reporter {
	return &Reporter{homes: homes, asked: make(chan struct{}, 1), answers: map[string]answer{}}
}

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

// Run works until ctx ends. lookUp fails if tasks cannot run as an account, and notify is called when there is news.
func (r *Reporter) Run(ctx context.Context, lookUp func(name string) (*unixaccount.Account, error), notify func()) {
	var again <-chan time.Time
	for {
		isAsked := false
		select {
		case <-ctx.Done():
			return
		case <-r.asked:
			isAsked = true
		case <-again:
		}
		names := r.wanted.Load().GetNames()
		for _, name := range names {
			if ctx.Err() != nil {
				return
			}
			a := r.answerFor(name)
			if isAsked || !time.Now().Before(a.acceptedUntil) {
				a = lookUpAnswer(name, lookUp)
			}
			r.storeWithHome(name, a)
		}
		if r.endRound(names, isAsked) {
			notify()
		}
		again = time.After(refusedInterval)
	}
}

func lookUpAnswer(name string, lookUp func(name string) (*unixaccount.Account, error)) answer {
	account, err := lookUp(name)
	if err != nil {
		return answer{refusal: strings.TrimPrefix(err.Error(), "account "+name+": ")}
	}
	return answer{account: account, acceptedUntil: time.Now().Add(acceptedInterval)}
}

// Recheck looks at the home of an account whose task has failed, so that TakeNews has a change before the failure is sent.
// It returns what is wrong with a home that this process has seen before, or "".
func (r *Reporter) Recheck(name string) (lost string) {
	a := r.answerFor(name)
	if a.account == nil {
		return ""
	}
	home := r.storeWithHome(name, a)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last != nil && home != a.home {
		r.publish()
	}
	if !r.homes.hasSeen(a.account.Name) {
		return ""
	}
	return home.Missing
}

func (r *Reporter) answerFor(name string) answer {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.answers[name]
}

func (r *Reporter) storeWithHome(name string, a answer) Home {
	if a.account != nil {
		a.home = r.homes.Look(a.account)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.answers[name] = a
	return a.home
}

// endRound reports whether there is news. A question is always answered.
func (r *Reporter) endRound(names []string, isAsked bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.names = names
	if isAsked {
		r.last = nil
	}
	return r.publish()
}

// publish reports whether there is news. It is called under mu.
func (r *Reporter) publish() bool {
	report := &volleyv1.NodeAccounts{}
	for _, name := range r.names {
		a := r.answers[name]
		report.Accounts = append(report.Accounts, &volleyv1.NodeAccount{
			Name: name, Refusal: a.refusal, HasHome: a.home.IsPresent, MissingHome: text.Clip(a.home.Missing, maxMissingBytes),
		})
	}
	if proto.Equal(report, r.last) {
		return false
	}
	r.last = report
	r.news.Store(report)
	return true
}
