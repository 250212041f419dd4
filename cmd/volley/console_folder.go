// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/console"
)

// longRequest is how long other commands wait for the console to leave a directory. Then they join it, as during a download.
const longRequest = 3 * time.Second

// A folderConnector keeps a .volley directory open only while the console answers a request, as `volley ls` would.
// So other commands can own the directory in between. A link to a host stays open, since each costs a login.
type folderConnector struct {
	app *app
	// inUse is held for reading by each request.
	inUse sync.RWMutex
	mu    sync.Mutex
	// current is the session that further requests share, or nil.
	current *folderSession
}

type folderSession struct {
	*session
	requests    int
	needsWorker atomic.Bool
}

func (f *folderConnector) connect(ctx context.Context, use func(console.Session) error) (err error) {
	f.inUse.RLock()
	defer f.inUse.RUnlock()
	s, err := f.acquire(ctx)
	if err != nil {
		return err
	}
	defer f.release(s, &err)
	if s.link != nil {
		return use(console.Session{Client: s.Client, Logs: s.logs, Explain: s.Explain, RunTasks: func() { s.link.ConnectHosts(ctx) }})
	}
	return use(console.Session{
		Client: s.Client, Logs: s.embedded.Logs, Explain: s.Explain,
		RunTasks: func() { s.needsWorker.Store(!s.embedded.HasWorker()) },
	})
}

func (f *folderConnector) acquire(ctx context.Context) (*folderSession, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if s := f.current; s != nil && s.link != nil && !s.link.IsCurrent() {
		f.current = nil
		_ = s.Close() // which ends its requests
	}
	if f.current == nil {
		s, err := f.app.openEmbedded(ctx, sessionOptions{joinableAfter: longRequest})
		if err != nil {
			return nil, err
		}
		f.current = &folderSession{session: s}
	}
	f.current.requests++
	return f.current, nil
}

// release closes the session after its last request, and updates the request's error.
func (f *folderConnector) release(s *folderSession, err *error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	s.requests--
	if s.link != nil {
		return
	}
	isOwnerGone := *err != nil && s.embedded.IsOwnerGone(*err)
	if isOwnerGone {
		*err = &client.Error{Kind: client.Unreachable, Msg: "the command that served " + s.embedded.Dir() + " has just ended: try again"}
	}
	if f.current == s && (isOwnerGone || s.requests == 0) {
		f.current = nil
	}
	if s.requests > 0 {
		return
	}
	s.closeWithError(err)
	if dir := s.embedded.Dir(); s.needsWorker.Load() {
		*err = errors.Join(*err, startBackground(dir, filepath.Join(dir, backgroundLog), sessionOptions{}))
	}
}

// awaitClosed waits for the requests under way, and lets no more begin.
func (f *folderConnector) awaitClosed() { f.inUse.Lock() }
