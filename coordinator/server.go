// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/test/bufconn"

	"github.com/volley-batch/volley/coordinator/api"
	"github.com/volley-batch/volley/coordinator/auth"
	"github.com/volley-batch/volley/coordinator/blob"
	"github.com/volley-batch/volley/coordinator/dispatch"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/forward"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/clock"
	"github.com/volley-batch/volley/internal/credential"
	"github.com/volley-batch/volley/internal/wire"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Server is a running coordinator.
type Server struct {
	cfg      Config
	engine   *engine.Engine
	dispatch *dispatch.Dispatcher
	api      *api.Server
	guard    *wire.Guard
	auth     *auth.Authority // nil without TLS
	servers  []*grpc.Server
	addr     string
	// metricsAddr is where metrics are served; empty: nowhere.
	metricsAddr string
	portMux     *portMux // nil when it is alone and without TLS
	forward     *forward.Forwarder
	// moving is held while leadership is handed over.
	moving   sync.Mutex
	pauses   pauseDetector
	started  time.Time
	blobs    *blob.Replicator
	store    *blob.Store
	gossip   *gossiper // nil when it is alone or without TLS
	inner    *bufconn.Listener
	conn     *grpc.ClientConn
	stop     context.CancelFunc
	errs     chan error
	running  sync.WaitGroup
	once     sync.Once
	closeErr error
	// probe is the package's, but in tests, which cannot wait so long.
	probe keepalive.ServerParameters
}

// Limits of the gRPC server. They bound what one caller can make it hold.
const (
	maxMessage = 64 << 20
	maxStreams = 10_000
	maxHeaders = 64 << 10
	innerBuf   = 1 << 20
	// connectTime is how long a new connection may take to say what it is.
	connectTime = 10 * time.Second
)

// probe finds connections whose other end has vanished without a word: after
// Time of silence it is asked for a sign of life, and cut off after Timeout
// without. Connections that are merely idle stay.
var probe = keepalive.ServerParameters{Time: 20 * time.Second, Timeout: 20 * time.Second}

// minPing is how often a client may ask the same; workers do every 10 s.
const minPing = 5 * time.Second

// Open starts a coordinator and blocks until it serves, and if it is alone, until
// it leads; or until ctx ends. The server lives until Close, not until ctx ends.
func Open(ctx context.Context, c Config) (*Server, error) { return open(ctx, c, probe) }

func open(ctx context.Context, c Config, probe keepalive.ServerParameters) (_ *Server, err error) {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if err := c.check(); err != nil {
		return nil, err
	}
	s := &Server{cfg: c, guard: wire.NewGuard(c.Logger), errs: make(chan error, 4), probe: probe, started: time.Now()}
	defer func() {
		if err != nil {
			_ = s.Close()
		}
	}()
	// Listening comes before the journal: a taken port is found in a
	// millisecond, and must not cost an election first.
	var lc net.ListenConfig
	var outer []net.Listener
	defer func() {
		if err != nil {
			for _, l := range outer {
				_ = l.Close()
			}
		}
	}()
	if c.Listen != "" {
		l, err := lc.Listen(ctx, "tcp", c.Listen)
		if err != nil {
			return nil, fmt.Errorf("listen on %s: %w", c.Listen, rootCause(err))
		}
		outer = append(outer, l)
		s.addr = l.Addr().String()
	}
	var metrics net.Listener
	if c.HTTP != "" {
		if metrics, err = lc.Listen(ctx, "tcp", c.HTTP); err != nil {
			return nil, fmt.Errorf("%w on %s: %w", ErrMetrics, c.HTTP, rootCause(err))
		}
		defer func() {
			if err != nil {
				_ = metrics.Close()
			}
		}()
		s.metricsAddr = metrics.Addr().String()
	}
	switch {
	case c.TLS != nil:
		s.portMux = newTLSPortMux(s.advertised(), c.TLS)
	case c.Cluster != nil:
		s.portMux = newPortMux(s.advertised(), c.Token)
	}
	if c.TLS != nil && c.Cluster != nil {
		s.gossip = newGossiper(s)
	}
	log, err := s.openJournal()
	if err != nil {
		return nil, err
	}
	// After the journal, whose lock says that no other process lives here:
	// opening removes half-written blobs, and they might be another's.
	blobs, err := blob.Open(filepath.Join(c.DataDir, "blobs"))
	if err == nil && c.Socket != "" {
		var l net.Listener
		if l, err = listenSocket(ctx, c.Socket); err != nil {
			err = fmt.Errorf("listen on %s: %w", c.Socket, rootCause(err))
		} else {
			outer = append(outer, l)
		}
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open the coordinator: %w", err), log.Close())
	}
	s.store = blobs
	blobs.OnDamage(func(path string) {
		c.Logger.Error("a file of a job was damaged and is removed; another coordinator that has it is asked for it, else submit the job again", "path", path)
	})
	s.dispatch = dispatch.New(c.Logger)
	s.dispatch.SetMalformedReportDir(filepath.Join(c.DataDir, "refused"))
	cluster := rand.Text()
	if c.CA != nil {
		cluster = c.CA.Cluster()
	}
	e := engine.Config{
		Options: engine.Options{
			WorkerLease: c.WorkerLease, ReconnectGrace: c.ReconnectGrace, ProbeGrace: c.ProbeGrace, ReturnGrace: c.ReturnGrace,
			KeepAge: c.KeepAge, KeepJobs: c.KeepJobs,
		},
		Journal: log, ClusterID: cluster, Release: s.release,
	}
	secrets, err := c.keeper()
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open the coordinator: %w", err), log.Close())
	}
	s.dispatch.SetSecrets(secrets)
	a := api.Config{Secrets: secrets, Workers: s.dispatch, Permits: s.dispatch, Blobs: blobs, Version: c.Version, Info: s.info}
	if c.Cluster != nil {
		e.Reopen, e.Role, e.ConfirmReads = s.reopen, s.leadershipChanged, s.pauses.pausedLately
		s.forward = s.newForwarder()
		s.blobs = &blob.Replicator{Store: blobs, Peers: s.blobPeers}
		a.Peers = peerBlobs{s.blobs}
		s.dispatch.SetRedirect(func() error { return forward.Elsewhere(s.leader()) })
	}
	s.engine = engine.New(e)
	if c.TLS != nil {
		s.auth = auth.New(auth.Config{Engine: s.engine, CA: c.CA, GossipKeys: s.keysForJoin(), Audit: c.Audit, Logger: c.Logger})
		s.portMux.auth.Store(s.auth)
	}
	a.User = s.defaultUser
	if s.gossip != nil {
		a.Gossip = s.gossip.annotate
	}
	a.Engine = s.engine
	s.api = api.New(a)
	s.dispatch.Bind(s.engine)
	run, stop := context.WithCancel(context.WithoutCancel(ctx))
	s.stop = stop
	s.running.Go(func() {
		if err := s.engine.Run(run); err != nil && !errors.Is(err, context.Canceled) {
			c.Logger.Error("the coordinator has stopped", "error", err)
			s.errs <- fmt.Errorf("coordinator: %w", err)
			// Nothing will change any more: whoever waits must not wait for it.
			s.api.Close()
			s.dispatch.Close()
		}
	})
	if c.Cluster == nil {
		select {
		case <-s.engine.Leads():
		case err := <-s.errs:
			return nil, err
		case <-ctx.Done():
			return nil, fmt.Errorf("open the coordinator: %w", ctx.Err())
		}
	}
	if s.gossip != nil {
		if err := s.gossip.open(ctx); err != nil {
			return nil, err
		}
		s.running.Go(func() { s.gossip.run(run) })
		s.running.Go(func() { s.gossip.ask(run) })
	}
	if c.Cluster == nil {
		// What a start has read is put away before anybody waits for more of it.
		n, _ := s.packOutputs(ctx, c.Moving) // what is left is tried again
		if ctx.Err() != nil {
			return nil, fmt.Errorf("open the coordinator: %w", ctx.Err())
		}
		if n > 0 {
			if err := s.engine.Compact(run); err != nil {
				return nil, err
			}
		}
	}
	s.running.Go(func() { s.packOutputsLoop(run) })
	s.running.Go(func() { s.collect(run) })
	s.running.Go(func() {
		if _, err := blobs.Scrub(run); err != nil && run.Err() == nil {
			c.Logger.Warn("files of jobs could not all be verified", "error", err)
		}
	})
	if s.auth != nil {
		s.running.Go(func() { s.syncRevocations(run) })
		s.running.Go(func() { s.registerCertificates(run) })
	}
	if c.Cluster != nil {
		s.running.Go(func() { s.pauses.watch(run) })
		s.running.Go(func() { s.handOverWhenFull(run) })
		s.running.Go(func() { s.fetchMissingBlobs(run) })
		s.running.Go(func() { s.joinCluster(run) })
	}
	s.serve(outer)
	if metrics != nil {
		s.running.Go(func() { s.serveMetrics(run, metrics) })
	}
	if s.conn, err = s.connect(); err != nil {
		return nil, fmt.Errorf("open the coordinator: %w", err)
	}
	return s, nil
}

// rootCause is what the system says. Around it stands the address, again.
func rootCause(err error) error {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno
	}
	return err
}

// listenSocket takes the place of a socket that was left behind, but of nothing
// else: a path given by mistake must not cost a file.
func listenSocket(ctx context.Context, path string) (net.Listener, error) {
	switch info, err := os.Lstat(path); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return nil, err
	case info.Mode().Type() != fs.ModeSocket:
		return nil, errors.New("there is a file of this name that is no socket: choose another path or remove it")
	default:
		if err := os.Remove(path); err != nil {
			return nil, err
		}
	}
	var lc net.ListenConfig
	l, err := lc.Listen(ctx, "unix", path)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, 0o600); err != nil {
		_ = l.Close()
		return nil, err
	}
	return l, nil
}

// defaultUser says who calls. What a caller says counts for the local credential only, which is
// the same for all who have it.
func (s *Server) defaultUser(ctx context.Context) (string, error) {
	if c, known := auth.FromContext(ctx); known && !c.Local {
		return c.Name, nil
	}
	return credential.User(ctx)
}

// Blobs that no job names are looked for when the coordinator starts and at
// intervals after. blobGrace is the time between storing a file and submitting
// the job that names it; a client that takes longer is told to store it again.
const (
	blobInterval = time.Hour
	blobGrace    = 6 * time.Hour
)

func (s *Server) collect(ctx context.Context) {
	for {
		n, err := s.api.Blobs.Collect(ctx, time.Now().Add(-blobGrace))
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			s.cfg.Logger.Warn("files of forgotten jobs were not removed", "error", err)
		case n > 0:
			s.cfg.Logger.Info("removed files of forgotten jobs", "blobs", n)
		}
		if clock.Sleep(ctx, blobInterval) != nil {
			return
		}
	}
}

// release hands effects to those who act on them: sessions first, so that a
// watcher which hears of a change finds the worker told.
func (s *Server) release(st *state.State, effects []state.Effect) {
	if s.auth != nil {
		s.auth.Release(effects)
	}
	s.dispatch.Release(st, effects)
	s.api.Release(st, effects)
}

// serve starts the gRPC servers: one for callers with the token, one without
// for this process.
func (s *Server) serve(outer []net.Listener) {
	s.inner = bufconn.Listen(innerBuf)
	var unary grpc.UnaryServerInterceptor
	var stream grpc.StreamServerInterceptor
	if s.auth != nil {
		unary, stream = s.auth.TrustedUnary, s.auth.TrustedStream
	}
	own := s.newGRPC(unary, stream)
	s.running.Go(func() { _ = own.Serve(s.inner) })
	if len(outer) == 0 {
		return
	}
	var more []grpc.ServerOption
	if s.portMux != nil {
		more = append(more, grpc.Creds(s.portMux))
	}
	unary, stream = credential.UnaryServer(s.cfg.Token), credential.StreamServer(s.cfg.Token)
	in := credential.Tap(s.cfg.Token)
	if s.auth != nil {
		unary, stream, in = s.auth.Unary, s.auth.Stream, s.auth.Tap
	}
	more = append(more, grpc.InTapHandle(in))
	g := s.newGRPC(unary, stream, more...)
	for _, l := range outer {
		s.running.Go(func() {
			if err := g.Serve(l); err != nil && !errors.Is(err, grpc.ErrServerStopped) {
				s.errs <- fmt.Errorf("serve on %s: %w", l.Addr(), err)
			}
		})
	}
}

// newGRPC makes a server. What is not for this coordinator goes on to the leader
// after the caller was let in.
func (s *Server) newGRPC(unary grpc.UnaryServerInterceptor, stream grpc.StreamServerInterceptor, more ...grpc.ServerOption) *grpc.Server {
	if unary != nil {
		more = append(more, grpc.ChainUnaryInterceptor(unary), grpc.ChainStreamInterceptor(stream))
	}
	if s.forward != nil {
		more = append(more, grpc.ChainUnaryInterceptor(s.forward.Unary()), grpc.ChainStreamInterceptor(s.forward.Stream()))
	}
	keep := s.probe
	if s.auth != nil {
		keep.MaxConnectionAge = auth.MaxConnectionAge
		// Last: what goes on to the leader is recorded there.
		more = append(more, grpc.ChainUnaryInterceptor(s.auth.GuardUnary), grpc.ChainStreamInterceptor(s.auth.GuardStream))
	}
	g := grpc.NewServer(append([]grpc.ServerOption{
		grpc.ForceServerCodecV2(s.guard.Codec()),
		grpc.MaxRecvMsgSize(maxMessage), grpc.MaxSendMsgSize(maxMessage), grpc.MaxConcurrentStreams(maxStreams), grpc.MaxHeaderListSize(maxHeaders),
		grpc.KeepaliveParams(keep), grpc.ConnectionTimeout(connectTime),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: minPing, PermitWithoutStream: true}),
		// Stop waits for the calls: they use what Close takes down next.
		grpc.WaitForHandlers(true),
	}, more...)...)
	s.api.Register(g)
	volleyv1.RegisterWorkerServiceServer(g, s.dispatch)
	volleyv1.RegisterCoordinatorServiceServer(g, &members{s: s})
	if s.auth != nil {
		volleyv1.RegisterAuthServiceServer(g, s.auth)
	}
	s.servers = append(s.servers, g)
	return g
}

// Addr is the address that the server listens on; "" if it has none.
func (s *Server) Addr() string { return s.addr }

// Err receives at most a few errors, after which the server is of no use.
func (s *Server) Err() <-chan error { return s.errs }

// Conn is a connection within this process, which needs no token. It is closed
// with the server.
func (s *Server) Conn() grpc.ClientConnInterface { return s.conn }

// connect makes Conn. The dialer is not called before the first use.
func (s *Server) connect() (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///in-process",
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return s.inner.DialContext(ctx) }),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage), grpc.MaxCallSendMsgSize(maxMessage)),
	)
}

// Collect removes the files of deleted jobs now, and not a while later. It leaves those that were
// stored or asked for within the last minute: their job may be about to be submitted.
func (s *Server) Collect(ctx context.Context) error {
	_, err := s.api.Blobs.Collect(ctx, time.Now().Add(-time.Minute))
	return err
}

// Unneeded answers which of the jobs are gone, and their output needed by no other job. On an
// error it answers none.
func (s *Server) Unneeded(ctx context.Context, jobs []uint64) (gone []uint64) {
	if len(jobs) == 0 || s.engine.View(ctx, func(st *state.State) { gone = st.Unneeded(jobs) }) != nil {
		return nil
	}
	return gone
}

// Followed says whether somebody follows the job or a task of it.
func (s *Server) Followed(job uint64) bool { return s.api != nil && s.api.Watches.Followed(job) }

// AwaitFollowers lets those who follow jobs that have ended have the end, before the
// worker goes that has the output and Close ends their calls. It blocks until
// ctx ends at most.
func (s *Server) AwaitFollowers(ctx context.Context) {
	if s.api != nil {
		s.api.Watches.AwaitFollowers(ctx)
	}
}

// flushTime is how long a connection has for the last answers. Whoever reads them
// needs a fraction of it.
const flushTime = 500 * time.Millisecond

// endServer ends a server whose streams have been told to end. What they were answered
// last reaches the callers: GRPC's Stop would cut connections with it in a buffer.
func endServer(g *grpc.Server) {
	cut := time.AfterFunc(flushTime, g.Stop)
	defer cut.Stop()
	g.GracefulStop()
}

// Close stops the server and blocks until it has. A second Close is a no-op.
func (s *Server) Close() error {
	s.once.Do(func() {
		if s.api != nil {
			s.api.Close()
			s.dispatch.Close()
		}
		if s.forward != nil {
			s.forward.Close()
		}
		// Callers within the process hear why, as others do, before their
		// connection goes.
		for _, g := range s.servers {
			endServer(g)
		}
		if s.conn != nil {
			_ = s.conn.Close()
		}
		if s.stop != nil {
			s.stop()
		}
		s.running.Wait()
		if s.gossip != nil {
			s.closeErr = s.gossip.close()
		}
		if s.engine != nil {
			s.closeErr = errors.Join(s.closeErr, s.engine.Journal().Close())
		}
	})
	return s.closeErr
}
