// SPDX-License-Identifier: Apache-2.0

package detached

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// loginsAtOnce stays below the MaxStartups of a jump host.
const loginsAtOnce = 8

// notePause is the least time between two lines of an installer that are shown.
const notePause = 2 * time.Second

// ErrHostsApart is wrapped by the error for a host that cannot reach the first one.
var ErrHostsApart = errors.New("the hosts cannot reach each other")

// Link leads to the coordinator of a moved folder.
type Link struct {
	folder  Folder
	pointer pointer
	pin     bool
	// unused is the connection that Connect has made, until a client takes it.
	unused atomic.Pointer[process]
}

// Host is where the coordinator runs.
func (l *Link) Host() string { return l.pointer.Place.Host }

// IsCurrent reports whether the state has not moved since Connect.
func (l *Link) IsCurrent() bool {
	var now pointer
	return readJSON(l.folder.pointerPath(), &now) == nil && now.Place == l.pointer.Place
}

// ClientOptions make a client that logs in again after a cut, and starts the coordinator again after a reboot.
func (l *Link) ClientOptions() client.Options {
	return client.Options{Addr: l.Host(), Token: l.pointer.Place.Token, Dial: l.dial}
}

// ConnectHosts starts the launchers that the unfinished jobs lack.
func (l *Link) ConnectHosts(ctx context.Context) {
	if conn, err := l.dial(ctx); err == nil { // else the next command does it
		_ = conn.Close()
	}
}

// BuildEnvironments builds the environments of uploaded jobs on the coordinator's host, unless they are there.
func (l *Link) BuildEnvironments(ctx context.Context, specs []*volleyv1.JobSpec, setup string) (err error) {
	for i := 0; i < len(specs) && err == nil; i++ {
		err = l.buildEnvironment(ctx, specs[i], setup)
	}
	if _, hasFailed := errors.AsType[refusal](err); hasFailed { // with the lines of the installer
		return fmt.Errorf("on %s: %w", l.Host(), err)
	}
	return hostError(cmp.Or(ctx.Err(), err), "build the environment on %s", l.Host())
}

func (l *Link) buildEnvironment(ctx context.Context, spec *volleyv1.JobSpec, setup string) error {
	encoded, err := proto.Marshal(spec)
	if err != nil {
		return err
	}
	p, _, err := l.folder.callHost(ctx, l.pointer.Pool, l.Host(), opConnect, request{Place: l.pointer.Place, BuildsEnvironment: true, Setup: setup})
	if err != nil {
		return err
	}
	defer p.cutAtEnd(ctx)()
	answer, err := exchange(p, encoded)
	for noted := (time.Time{}); answer.Note != ""; answer, err = readReply(p) {
		if time.Since(noted) > notePause {
			noted = time.Now()
			l.folder.Note("building the environment on " + l.Host() + ": " + render.Clean(answer.Note))
		}
	}
	return p.closeAndExplain(err)
}

func (l *Link) callServer(ctx context.Context, next *Pool) (*process, reply, error) {
	return l.folder.callHost(ctx, l.pointer.Pool, l.Host(), opConnect, request{Place: l.pointer.Place, Pool: next, Pin: l.pin})
}

func (l *Link) dial(ctx context.Context) (net.Conn, error) {
	if p := l.unused.Swap(nil); p != nil {
		return p, nil
	}
	unlock, err := l.folder.Lock(ctx) // a new server would get in the way of a recall
	if err != nil {
		return nil, err
	}
	defer unlock()
	p, answer, err := l.callServer(ctx, nil)
	if err != nil {
		return nil, err
	}
	return p, l.startLaunchers(ctx, answer.Invitations, nil)
}

// startLaunchers fails only if a host of next is up and cannot reach the server. It warns of other problems.
func (l *Link) startLaunchers(ctx context.Context, invitations []invitation, next *Pool) error {
	var logins errgroup.Group
	logins.SetLimit(loginsAtOnce)
	problems := make([]error, len(invitations))
	for i, v := range invitations {
		if pool := l.folder.findPoolWithHost(v.Host, v.Pool); pool != nil {
			logins.Go(func() error {
				p, _, err := l.folder.callHost(ctx, *pool, v.Host, opInvite, request{Access: v.Access})
				if err == nil {
					err = p.Close()
				}
				problems[i] = err
				return nil
			})
		} else {
			l.folder.Warn(finding.HostUnusable.NewWithRemedy(v.Host, v.Host+" runs no tasks, and this folder does not know that host", "`volley attach "+l.Host()+"` connects it"))
		}
	}
	_ = logins.Wait() // the errors are in problems
	for i, err := range problems {
		if _, isUp := errors.AsType[refusal](err); isUp && next != nil && invitations[i].Pool == next.Name {
			return &client.Error{Kind: client.Refused, Err: ErrHostsApart, Msg: fmt.Sprintf(
				"%s cannot reach %s, which runs the coordinator: %s\nname first a host that the others reach, or give its address with `--join HOST:PORT` within --on, "+
					"and open that port and the next; `volley run --on` needs no connection between hosts", invitations[i].Host, l.Host(), render.Clean(err.Error()))}
		} else if err != nil && ctx.Err() == nil {
			host := invitations[i].Host
			l.folder.Warn(finding.HostUnusable.New(host, host+" runs no tasks until a later command in this folder reaches it: "+err.Error(), "error", err.Error()))
		}
	}
	return nil
}
