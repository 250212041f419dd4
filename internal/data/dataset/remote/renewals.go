// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"context"
	"sync"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore/s3store"
	"github.com/volley-batch/volley/internal/sys/clock"
)

// maxRenewalWait is how long requests wait for new credentials when theirs have expired. It covers the way from the
// owner's machine, also after a search that has failed once, but not the time that a person takes to log in.
var maxRenewalWait = 30 * time.Second

// renewalPause is the time between two questions for new credentials.
const renewalPause = 250 * time.Millisecond

// FindRenewed returns the newest Credentials.Secret of a job, or "" if it has only its first. Without mayCome, nobody
// waits for another.
type FindRenewed func(context.Context) (secret string, mayCome bool)

// renewals gives a client new credentials when its own are refused. Not earlier: those that work are known to have the
// rights that the job needs.
type renewals struct {
	find   FindRenewed
	server *s3store.Client

	mu    sync.Mutex
	taken string // the last result of find
	// expiredAt is when the current session was first refused as expired; zero: it was not. The wait counts for all
	// requests together, so that once it is over each fails at once.
	expiredAt time.Time
}

// repeatWhileRefused calls send until it is not denied, or there are no other credentials. r may be nil.
func (r *renewals) repeatWhileRefused(ctx context.Context, send func() error) error {
	if r == nil {
		return send()
	}
	for {
		used, err := r.server.Session(ctx)
		if err != nil {
			return err
		}
		if err = send(); !s3store.IsDenied(err) {
			return err
		}
		hasExpired := used.Settings.SessionToken != "" && s3store.IsExpired(err)
		if !r.awaitOtherSession(ctx, used, hasExpired) {
			return err
		}
	}
}

func (r *renewals) awaitOtherSession(ctx context.Context, refused *s3store.Session, hasExpired bool) bool {
	for {
		isReplaced, mayCome := r.replaceSession(ctx, refused)
		switch {
		case isReplaced:
			return true
		case !hasExpired, !mayCome, r.hasWaitedEnough():
			return false
		}
		if clock.Sleep(ctx, renewalPause) != nil {
			return false
		}
	}
}

// replaceSession takes up new credentials. isReplaced is also true if another request has done so.
func (r *renewals) replaceSession(ctx context.Context, refused *s3store.Session) (isReplaced, mayCome bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if current, _ := r.server.Session(ctx); current != refused {
		return true, true
	}
	secret, mayCome := r.find(ctx)
	if secret == "" || secret == r.taken {
		return false, mayCome
	}
	s, err := connectWithSecret(ctx, secret)
	if err != nil {
		return false, mayCome
	}
	r.taken = secret
	if s.Settings == refused.Settings {
		return false, mayCome
	}
	r.server.SetSession(s)
	r.expiredAt = time.Time{}
	return true, mayCome
}

func (r *renewals) hasWaitedEnough() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.expiredAt.IsZero() {
		r.expiredAt = time.Now()
	}
	return time.Since(r.expiredAt) >= maxRenewalWait
}
