// SPDX-License-Identifier: Apache-2.0

package detached

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/volley-batch/volley/cmd/internal/hostspace"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/sys/dirlock"
	"github.com/volley-batch/volley/internal/sys/mirror"
	"github.com/volley-batch/volley/internal/sys/systemd"
)

// Files of a state directory on a host.
const (
	tokenFile  = "token"       // place.Token, while this copy is the one that counts
	serverFile = "server.json" // the access of relays, while a server runs
	logFile    = "coordinator.log"
)

const (
	dialTimeout = 5 * time.Second
	// startTimeout outlasts a server that is ending its machines.
	startTimeout = 5 * time.Minute
	retryPause   = 50 * time.Millisecond
)

// Host is the side of the hosts.
type Host struct {
	Version string
	// FindServer returns the first address that answers with a certificate of the authority.
	FindServer func(ctx context.Context, addrs []string, ca pki.Fingerprint) (string, error)
}

// Main performs an operation for the caller at the other end of conn.
func (h Host) Main(ctx context.Context, operation string, conn io.ReadWriter) error {
	perform := map[string]func(context.Context, io.ReadWriter, request) error{
		opConnect: h.relay, opReceive: receiveState, opReturn: h.returnState, opServe: h.serve, opInvite: startLauncher, opLauncher: h.runLauncher,
		opList: listStates,
	}[operation]
	if perform == nil {
		return fmt.Errorf("unknown operation %q: `volley submit --on` starts this command", operation)
	}
	if operation == opServe || operation == opLauncher {
		systemd.OutlastLogout(ctx)
	}
	fmt.Fprint(conn, greeting)
	var r request
	err := readMessage(conn, &r)
	if err == nil {
		err = perform(ctx, conn, r)
	}
	if err != nil {
		writeError(conn, err)
	}
	return err
}

// startDaemon returns when an operation that outlives this process is ready.
func startDaemon(ctx context.Context, operation string, r request) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	args := []string{program, Command, operation}
	if r.Place.IsLoginNode { // a profile may set PATH anew, read its input, or become another shell
		args = append([]string{"/bin/sh", "-c", `exec bash -lc 'PATH=$PATH:$0 exec "$@" <&9 9<&-' "$PATH" "$@" 9<&0 </dev/null`, "sh"}, args...)
	}
	p, _, err := callProcess(ctx, args, r)
	if _, isRefused := errors.AsType[refusal](err); err != nil && !isRefused && r.Place.IsLoginNode {
		p, _, err = callProcess(ctx, args[len(args)-3:], r)
	}
	if err != nil {
		return err
	}
	return p.Conn.Close()
}

func startLauncher(ctx context.Context, conn io.ReadWriter, r request) error {
	if err := startDaemon(ctx, opLauncher, r); err != nil {
		return err
	}
	return writeMessage(conn, reply{})
}

// callServer sends a request to the server of r.Access.
func (h Host) callServer(ctx context.Context, r request) (net.Conn, reply, error) {
	token, err := pki.ParseToken(r.Access.Token)
	if err != nil {
		return nil, reply{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	addr := cmp.Or(r.Access.Addrs...)
	if len(r.Access.Addrs) > 1 {
		if addr, err = h.FindServer(ctx, r.Access.Addrs, token.CA); err != nil {
			return nil, reply{}, err
		}
	}
	conn, err := (&tls.Dialer{Config: pki.PinnedTLS(token.CA)}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, reply{}, err
	}
	answer, err := exchange(conn, r)
	if err != nil {
		_ = conn.Close()
	}
	return conn, answer, err
}

// reachServer is callServer for the server of r.Place, which it starts if none runs.
func (h Host) reachServer(ctx context.Context, r request) (conn net.Conn, answer reply, err error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for round := range 30 {
		if err := cmp.Or(checkToken(r.Place), clock.Sleep(ctx, time.Duration(round/2)*retryPause)); err != nil {
			return nil, answer, err
		}
		if err = readJSON(filepath.Join(r.Place.Dir, serverFile), &r.Access); err == nil {
			conn, answer, err = h.callServer(ctx, r)
		}
		if _, isRefused := errors.AsType[refusal](err); err == nil || isRefused {
			break
		}
		if err := startDaemon(ctx, opServe, r); err != nil {
			return nil, answer, err
		}
	}
	return conn, answer, err
}

func checkToken(p place) error {
	token, err := os.ReadFile(filepath.Join(p.Dir, tokenFile))
	if errors.Is(err, fs.ErrNotExist) || err == nil && string(token) != p.Token {
		return explainGoneState(p.Dir)
	}
	return err
}

func (h Host) relay(ctx context.Context, conn io.ReadWriter, r request) error {
	server, answer, err := h.reachServer(ctx, r)
	if err != nil {
		return err
	}
	defer func() { _ = server.Close() }()
	context.AfterFunc(ctx, func() { _ = server.Close() })
	if err := writeMessage(conn, answer); err != nil {
		return err
	}
	if r.BuildsEnvironment {
		answer.Socket = ""
	}
	relayCalls(ctx, conn, server, answer.Socket)
	return nil
}

// relayCalls connects a client to the coordinator's socket, which spares large data two hops and TLS. If that is on
// another login node, it uses the connection to the server.
func relayCalls(ctx context.Context, client, server io.ReadWriter, socket string) {
	if socket == "" {
		splice(client, server)
		return
	}
	first := make([]byte, 1) // the coordinator would not wait while the client starts launchers
	if _, err := io.ReadFull(client, first); err != nil {
		return
	}
	if api, err := new(net.Dialer).DialContext(ctx, "unix", socket); err == nil {
		defer func() { _ = api.Close() }()
		context.AfterFunc(ctx, func() { _ = api.Close() })
		server = api
	}
	_, _ = server.Write(first) // the next write fails too
	splice(client, server)
}

// lockState takes the lock of a state directory's owner. It waits for one that is about to end.
func lockState(ctx context.Context, dir string) (*dirlock.Lock, error) {
	for deadline := time.Now().Add(15 * time.Second); ; {
		lock, err := dirlock.Acquire(ctx, filepath.Join(dir, "lock"), dirlock.Options{})
		if _, isHeld := errors.AsType[*dirlock.HeldError](err); !isHeld || time.Now().After(deadline) {
			return lock, err
		}
		if err := clock.Sleep(ctx, retryPause); err != nil {
			return nil, err
		}
	}
}

// receiveState takes the first directory of the name whose copy no pointer may still lead to.
func receiveState(ctx context.Context, conn io.ReadWriter, r request) error {
	isTaken := func(dir string) bool { _, err := os.Stat(filepath.Join(dir, tokenFile)); return err == nil }
	first := filepath.Join(hostspace.StateRoot(os.Getenv), r.Place.Dir)
	dir := first
	for n := 2; isTaken(dir); n++ {
		dir = fmt.Sprintf("%s-%d", first, n)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	lock, err := lockState(ctx, dir)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Release() }()
	if isTaken(dir) { // while this process has waited
		return receiveState(ctx, conn, r)
	}
	_ = writeJSON(filepath.Join(dir, originFile), r.Origin) // the copy reports a full disk
	if err := writeMessage(conn, reply{Dir: dir, States: readStoredStates()}); err != nil {
		return err
	}
	return mirror.Receive(conn, stateTree(dir), func() error { return atomicfile.Write(filepath.Join(dir, tokenFile), []byte(r.Place.Token), 0o600) })
}

func (h Host) returnState(ctx context.Context, conn io.ReadWriter, r request) error {
	r.Stop = true
	server, answer, err := h.reachServer(ctx, r)
	if err != nil {
		return err
	}
	_ = server.Close()
	lock, err := lockState(ctx, r.Place.Dir)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Release() }()
	if err := checkToken(r.Place); err != nil { // another laptop may have been quicker
		return err
	}
	if err := writeMessage(conn, reply{}); err != nil {
		return err
	}
	tree := stateTree(r.Place.Dir)
	tree.Omit = answer.DataFiles
	if err := mirror.Send(conn, tree); err != nil {
		return err
	}
	r.Origin.IsRecall = true
	_ = writeJSON(filepath.Join(r.Place.Dir, originFile), r.Origin) // it is only for a message
	return os.Remove(filepath.Join(r.Place.Dir, tokenFile))
}

// launcherPatience is how long a launcher waits for a server that it cannot reach.
const launcherPatience = 24 * time.Hour

// runLauncher keeps one idle connection to the server. Each connection serves one command.
func (h Host) runLauncher(ctx context.Context, parent io.ReadWriter, r request) error {
	conn, _, err := h.callServer(ctx, r)
	if err != nil {
		return err
	}
	r.Access.Addrs = []string{conn.RemoteAddr().String()}
	_ = writeMessage(parent, reply{}) // the server has a use for it anyway
	for lastSeen := time.Now(); time.Since(lastSeen) < launcherPatience && ctx.Err() == nil; {
		switch {
		case err == nil:
			acceptCommand(ctx, conn)
			lastSeen = time.Now()
		case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, pki.ErrWrongCluster): // the server has ended
			return nil
		default:
			_ = clock.Sleep(ctx, time.Second)
		}
		conn, _, err = h.callServer(ctx, r)
	}
	return nil
}

// serve ends at once, without an error, if another server has been quicker.
func (h Host) serve(ctx context.Context, parent io.ReadWriter, r request) error {
	restoreReserve := releaseDiskReserve(r.Place.Dir)
	return newServer(h.Version, r.Place).run(ctx, func() {
		restoreReserve()
		_ = writeMessage(parent, reply{})
	})
}
