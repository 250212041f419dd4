// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/cmd/internal/plainerror"
	"github.com/volley-batch/volley/coordinator"
	"github.com/volley-batch/volley/coordinator/journal"
	"github.com/volley-batch/volley/internal/cluster/credential"
	"github.com/volley-batch/volley/internal/cluster/gossip"
	"github.com/volley-batch/volley/internal/sys/dirlock"
	"github.com/volley-batch/volley/internal/sys/systemd"
)

// defaultListen is the default address of the API.
const defaultListen = "127.0.0.1:7480"

type coordinatorOptions struct {
	data   string
	listen string
	store  string
	http   httpOptions
	// wall is the address of the wall screen, or consoleOff.
	wall string
	// advertise and auditSpace apply in a cluster only.
	advertise       string
	auditSpace      string
	lease           time.Duration
	reconnect, away time.Duration
	probe           time.Duration
	gossip          gossipOptions
	keep            keepOptions
}

func newCoordinatorCommand(a *app) *cobra.Command {
	var o coordinatorOptions
	c := &cobra.Command{
		Use:   "coordinator --data DIR",
		Short: "Run a coordinator",
		Long: `Run a coordinator until SIGINT or SIGTERM.

By default it listens on loopback only and writes a credential into your
configuration directory. Your commands and workers find it there; other users are
refused.

If the data directory was made by "volley coordinator init" or "join", it is a member
of a cluster: it may listen on any address, uses TLS, and requires client certificates.`,
		Example: "  volley coordinator --data /var/lib/volley\n  volley worker --coordinator 127.0.0.1:7480",
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return runCoordinator(cmd.Context(), a, o) },
	}
	f := c.Flags()
	f.StringVar(&o.data, "data", "", "state `directory` (required)")
	f.StringVar(&o.listen, "listen", defaultListen, "`address` of the API, which must be loopback outside a cluster; port 0 picks a free one")
	f.StringVar(&o.store, "store", "", "`directory` or s3://BUCKET/PREFIX of the workers, the same for all coordinators: outputs and what workers with --store coordinator upload are kept there, and logs are read there when no worker is left (default: $VOLLEY_STORE; else these are below --data)")
	o.http.register(f)
	f.StringVar(&o.wall, "console", consoleOff, "`address` of a page for a screen on the wall, with names, states and numbers and without a login, as in :7490, or off")
	f.StringVar(&o.advertise, "advertise", "", "`address` at which the cluster reaches this coordinator (default: that of --listen)")
	durationFlag(f, &o.lease, "worker-lease", coordinator.DefaultWorkerLease, "how long a worker may be silent before it counts as lost")
	durationFlag(f, &o.reconnect, "worker-reconnect", coordinator.DefaultReconnectGrace, "how long a worker has to reconnect after its connection ends")
	durationFlag(f, &o.probe, "worker-probe", 0, "how long a worker that gossip suspects may take to answer a probe (default: a third of --worker-lease)")
	durationFlag(f, &o.away, "worker-return", coordinator.DefaultReturnGrace, "how long workers have to reconnect after a coordinator restart or a leader change")
	f.StringVar(&o.auditSpace, "audit-space", "", "`size` of the audit log above which its oldest files are deleted, once newer lines fill 3/4 of it, as in 10GiB (default: all are kept)")
	o.keep.register(f)
	o.gossip.register(f, "on the host of --listen")
	c.AddCommand(newCoordinatorAdminTokenCommand(a))
	c.AddCommand(newCoordinatorInitCommand(a), newCoordinatorJoinCommand(a), newCoordinatorStatusCommand(a), newCoordinatorLeaveCommand(a), newCoordinatorTransferCommand(a),
		newCoordinatorSnapshotCommand(a), newCoordinatorRestoreCommand(a), newKeysCommand(a), newCoordinatorRepairCommand(a))
	return c
}

func runCoordinator(ctx context.Context, a *app, o coordinatorOptions) (err error) {
	switch {
	case o.data == "":
		return usagef("--data is missing: name the directory of the coordinator's state")
	case o.lease < time.Second:
		return usagef("--worker-lease %v: want at least 1s", o.lease)
	case o.reconnect < 500*time.Millisecond:
		return usagef("--worker-reconnect %v: want at least 500ms", o.reconnect)
	case o.probe != 0 && o.probe < 500*time.Millisecond:
		return usagef("--worker-probe %v: want at least 500ms", o.probe)
	case o.away < o.lease:
		return usagef("--worker-return %v: want at least --worker-lease, which is %v", o.away, o.lease)
	}
	if err := o.keep.check(); err != nil {
		return err
	}
	if _, _, err := net.SplitHostPort(o.wall); o.wall != consoleOff && err != nil {
		return usagef("--console %q: want HOST:PORT, :PORT or off", o.wall)
	}
	auditBytes, err := parseAuditSpace(o.auditSpace)
	if err != nil {
		return err
	}
	log := a.serverLogger()
	stored := storedLogs(a.getenv, o.store)
	c := coordinator.Config{
		DataDir: o.data, Listen: o.listen, Version: version(), Logger: log, StoredLogs: stored, OpenStore: stored.OpenStore, OpenWorkerStore: stored.OpenStore,
		WorkerLease: o.lease, ReconnectGrace: min(o.reconnect, o.lease), ProbeGrace: min(o.probe, o.lease), ReturnGrace: o.away, KeepAge: o.keep.age, KeepJobs: o.keep.givenJobs(),
	}
	if err := o.http.check(); err != nil {
		return err
	}
	c.StoreDir = storeDirectory(a.getenv, o.store)
	go repairStore(ctx, c.StoreDir, log)
	a.signals.stopsInOrder.Store(true)
	c.HTTP, c.HTTPCert, c.HTTPKey = o.http.addr, o.http.cert, o.http.key
	if several, err := loadClusterConfig(o, &c); err != nil || several {
		if err == nil {
			err = o.addGossip(ctx, &c)
		}
		if err == nil {
			err = serveCluster(ctx, c, o.wall, auditBytes)
		}
		return err
	}
	if o.gossip != (gossipOptions{}) && o.gossip.listen != gossipOff {
		return usagef("--gossip is for the coordinators of a cluster: make one with `volley coordinator init`")
	}
	if o.auditSpace != "" {
		return usagef("--audit-space is for the coordinators of a cluster, since only they have an audit log")
	}
	if o.advertise != "" {
		return usagef("--advertise is for the coordinators of a cluster: make one with `volley coordinator init`")
	}
	if o.listen, err = checkLoopback(o.listen); err != nil {
		return err
	}
	c.Listen = o.listen
	token, fresh, err := tokenFor(o.listen)
	if err != nil {
		return err
	}
	c.Token = token
	s, err := coordinator.Open(ctx, c)
	if err != nil {
		if fresh {
			_ = credential.Remove(o.listen) // best effort: a stale credential grants nothing
		}
		return inUseError(o.listen, err)
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	// With port 0 the address is known only now.
	if err := credential.Save(s.Addr(), token); err != nil {
		return err
	}
	return serveUntilSignal(ctx, s, c, o.wall)
}

// serveCluster runs a coordinator that is a member of a cluster.
func serveCluster(ctx context.Context, c coordinator.Config, wall string, auditBytes int64) (err error) {
	c.Audit, err = openAudit(c, auditBytes)
	if err != nil {
		return inUseError(c.Listen, err)
	}
	defer func() { err = errors.Join(err, c.Audit.Close()) }()
	s, err := coordinator.Open(ctx, c)
	if err != nil {
		return inUseError(c.Listen, err)
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	go renewCertificateLoop(ctx, c.CA, filepath.Join(c.DataDir, identityDir), c.Logger)
	return inUseError(c.Listen, serveUntilSignal(ctx, s, c, wall))
}

func serveUntilSignal(ctx context.Context, s *coordinator.Server, c coordinator.Config, wall string) error {
	if wall != consoleOff {
		url, stop, err := startWall(ctx, wall, client.New(s.Conn()))
		if err != nil {
			return err
		}
		defer stop()
		c.Logger.Info("serving the wall screen", "url", url)
	}
	// Scripts wait for this line, so its text stays.
	c.Logger.Info("coordinator serves", "address", s.Addr(), "data", c.DataDir, "version", version())
	notifyServiceManager(c.Logger, systemd.Ready)
	select {
	case <-ctx.Done():
		notifyServiceManager(c.Logger, systemd.Stopping)
		c.Logger.Info("coordinator stopping", "reason", "signal")
		return nil
	case err := <-s.Err():
		return err
	}
}

// checkLoopback rejects a listen address that is not loopback, and replaces localhost with
// 127.0.0.1.
func checkLoopback(addr string) (string, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return "", usagef("--listen %q: want host:port, as in %s", addr, defaultListen)
	}
	if host == "localhost" {
		host = "127.0.0.1"
	}
	if ip := net.ParseIP(host); ip == nil || !ip.IsLoopback() {
		return "", usagef("--listen %q: without TLS it serves loopback only (127.0.0.1 or [::1]): make a cluster with `volley coordinator init`, or reach it from elsewhere through an SSH tunnel", addr)
	}
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return "", usagef("--listen %q: want a port from 0 to 65535", addr)
	}
	return net.JoinHostPort(host, port), nil
}

// inUseError explains that another process holds the directory or a port.
func inUseError(listen string, err error) error {
	switch {
	case errors.Is(err, gossip.ErrPort):
		return gossipError(err)
	case errors.Is(err, coordinator.ErrRemoved):
		return &client.Error{Kind: client.Refused, Err: coordinator.ErrRemoved, Msg: err.Error()}
	case errors.Is(err, coordinator.ErrMetrics):
		return &client.Error{Kind: client.Refused, Err: coordinator.ErrMetrics, Msg: plainerror.Describe(err) + "; choose another address with --http, or none with --http off"}
	case errors.Is(err, syscall.EADDRINUSE):
		return &client.Error{Kind: client.Refused, Err: syscall.EADDRINUSE, Msg: listen + " is in use: another process listens there; stop it, or choose another address with --listen"}
	case errors.Is(err, dirlock.ErrNoLocks):
		return noLocksError(err)
	case errors.Is(err, journal.ErrLocked):
		// Do not wrap err: it would map to the exit status for machine faults.
		return &client.Error{Kind: client.Refused, Err: journal.ErrLocked, Msg: err.Error()}
	}
	return err
}

// noLocksError adds the remedy to a server's dirlock.ErrNoLocks.
func noLocksError(err error) error {
	return &configError{fmt.Errorf("%w; name a directory on another file system with --data", err)}
}

// tokenFor returns the token of an address, which is kept across restarts so that workers and
// clients can reconnect. It is saved before anything listens. fresh reports a new token.
func tokenFor(addr string) (token string, fresh bool, err error) {
	if _, port, _ := net.SplitHostPort(addr); port == "0" {
		return credential.Generate(), false, nil
	}
	if token, err = credential.Load(addr); err == nil {
		return token, false, nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return "", false, err
	}
	token = credential.Generate()
	return token, true, credential.Save(addr, token)
}

// addGossip configures gossip for a coordinator of a cluster.
func (o coordinatorOptions) addGossip(ctx context.Context, c *coordinator.Config) error {
	host, _, err := net.SplitHostPort(o.listen)
	if err != nil {
		return usagef("--listen %q: want host:port, as in %s", o.listen, defaultListen)
	}
	outside, _, _ := net.SplitHostPort(o.advertise) // empty without --advertise
	at, err := o.gossip.resolve(ctx, host, outside)
	if err == nil && !at.off {
		c.Gossip = &coordinator.Gossip{Bind: at.bind, Advertise: at.advertise, AnyPort: at.anyPort}
	}
	return err
}
