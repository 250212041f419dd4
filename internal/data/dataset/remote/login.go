// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"context"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore/s3store"
)

// minSearchPause is the least time between two searches for credentials that the clock causes.
const minSearchPause = 10 * time.Second

// Login follows the credentials of this process as they are renewed. The zero value is ready. It is not safe for
// concurrent use.
type Login struct {
	session *s3store.Session // of the last search; nil: none has succeeded
	newest  Credentials
	isEnded bool
	due     time.Time // of the next search; zero: only when the files change
}

// Newest returns the last credentials with a key that were found, or else the zero value. isEnded says that a later search
// has found none. It may be called every second: it searches only if ~/.aws has changed, or half of the time has
// passed that the credentials had left. So a job whose owner leaves keeps at least the other half.
func (l *Login) Newest(ctx context.Context, now time.Time) (_ Credentials, isEnded bool) {
	now = now.Round(0) // tokens also age while the machine sleeps
	if l.isSearchDue(now) {
		found := l.search(ctx)
		l.isEnded = !found.HasKey
		if found.HasKey {
			l.newest = found
		}
		l.planSearch(now)
	}
	return l.newest, l.isEnded
}

func (l *Login) isSearchDue(now time.Time) bool {
	switch {
	case !l.due.IsZero() && !now.Before(l.due):
		return true
	case l.session == nil:
		return l.due.IsZero()
	}
	return l.session.HasOlderFiles()
}

// search returns the zero value if it fails. The first takes the credentials that the process may have submitted.
func (l *Login) search(ctx context.Context) Credentials {
	var err error
	if l.session == nil && l.due.IsZero() {
		l.session, err = findOwnSession(ctx)
	} else {
		l.session, err = connectAsProcess(ctx, nil)
	}
	if err != nil {
		return Credentials{}
	}
	found, _ := exportSession(ctx, l.session, l.session.Settings)
	return found
}

func (l *Login) planSearch(now time.Time) {
	switch {
	case l.isEnded: // `aws sso login` changes neither of the files
		l.due = now.Add(minSearchPause)
	case l.newest.Expires.IsZero():
		l.due = time.Time{}
	default:
		l.due = now.Add(max(l.newest.Expires.Sub(now)/2, minSearchPause))
	}
}
