// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	"github.com/volley-batch/volley/coordinator/api"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/journal"
	"github.com/volley-batch/volley/internal/cluster/audit"
	"github.com/volley-batch/volley/internal/cluster/credential"
	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/cluster/secret"
	"github.com/volley-batch/volley/internal/data/objstore"
)

// Config configures a Server. DataDir is required. Without TLS, a Listen
// address or a Socket also requires a Token.
type Config struct {
	// StoredLogs reads the output of tasks whose workers are gone. Default: only other workers do.
	StoredLogs StoredLogs
	// OpenStore opens the object store for outputs, when it is first needed. All coordinators of a cluster need the
	// same. Default: outputs are kept in DataDir.
	OpenStore func(context.Context) (objstore.Store, error)
	// StoreDir is the absolute path of that store, if it is a directory. It is only checked for its permissions.
	StoreDir string
	// OpenWorkerStore opens the store for the logs and checkpoints of workers that have none. Default: they are kept
	// in WorkerStoreDir, and by default that is below DataDir.
	OpenWorkerStore func(context.Context) (objstore.Store, error)
	WorkerStoreDir  string
	// LentDir lists files that are served from their places, see package bundle. No call can add to it. It is only for
	// a coordinator inside a command of the user who owns the files. Empty: there are none.
	LentDir string
	// HostCacheDir is the cache of the workers on this machine. Large data that is there needs no upload. It is only for a
	// coordinator whose clients are all the user of that cache. Empty: there is none.
	HostCacheDir string
	// ServesOneUser says that all clients and workers act for the user of this process. Large data is then not hashed again:
	// its sender's checksum is verified instead, and workers may read it from DataDir, which must be absolute.
	ServesOneUser bool
	// LocalNode is the node beside the coordinator, whose space is measured without its worker. Default: none.
	LocalNode api.LocalNode
	// RunOnHost replaces ssh for SSH pools, whose workers then join directly. Default: none.
	RunOnHost HostRunner
	// PoolsUseOwnLogin says that the accounts in which pools of SSH hosts, Slurm and PBS start workers belong to whoever
	// submits jobs. Jobs may then have the variables of those logins, and learn of the account's other projects.
	PoolsUseOwnLogin bool
	// ExpectNoWorkers keeps readers of logs from waiting for workers to reconnect after the start.
	ExpectNoWorkers bool

	// DataDir holds the journal and the blobs. Only one process may use it at a
	// time.
	DataDir string
	// Listen is a host:port; port 0 picks a free one. Without TLS it must be
	// loopback. Empty: none.
	Listen string
	// Socket is the path of a unix socket. Empty: none.
	Socket string
	// HTTP is the host:port that serves GET /metrics for Prometheus, without
	// authentication, and the AWS Batch endpoint. Empty: none.
	HTTP string
	// HTTPCert and HTTPKey are PEM files with which HTTP is served over TLS. They
	// are read again every minute. Empty: it is not encrypted.
	HTTPCert, HTTPKey string
	// Token is what callers must present, except through Conn. Not with TLS.
	Token string
	// TLS is the coordinator's identity, as server and as client, and CA the
	// cluster's certificate authority. Set both or neither, and not with a
	// Socket.
	TLS pki.Source
	CA  *pki.CA
	// GossipKeys returns the keys for machines that join, and Audit records who
	// did what. Both are used with TLS only, and may be nil.
	GossipKeys func() [][]byte
	Audit      *audit.Log
	Version    string
	Logger     *slog.Logger
	// Gossip enables gossip. It requires TLS and a Cluster.
	Gossip *Gossip
	// Cluster makes this one of several coordinators. Nil: it runs standalone.
	Cluster *Cluster
	// HoldSchedules keeps schedules from firing, in a coordinator that runs only as long as a command.
	HoldSchedules bool
	// WantedPools is asked several times a second while a pool has a provider. Its result says which pools may have
	// machines now; while that is nil, none is started or ended. Nil: all may.
	WantedPools func() func(pool string) bool
	// LeaveNotifications leaves those that earlier leaders have not delivered to a later one.
	LeaveNotifications bool
	// NotifyDir is where the commands of receivers run. Empty: in the working directory.
	NotifyDir string
	// WorkerLease, ReconnectGrace, ProbeGrace, ReturnGrace, KeepAge and KeepJobs:
	// see engine.Options.
	WorkerLease    time.Duration
	ReconnectGrace time.Duration
	ProbeGrace     time.Duration
	ReturnGrace    time.Duration
	KeepAge        time.Duration
	KeepJobs       int
	// KeepExperiments is that of engine.Options.
	KeepExperiments bool
	// EndFull makes a full disk stop the server, see journal.RaftConfig.
	EndFull bool
	// Moving reports progress, in bytes, while Open moves task results from the
	// journal, where earlier versions kept them, into blobs. May be nil.
	Moving func(moved, total uint64)

	// snapshotRecords is engine.Options.SnapshotRecords, for tests.
	snapshotRecords uint64
}

// Cluster configures one of several coordinators. Without TLS they share the
// Token.
type Cluster struct {
	// NodeID names this coordinator and must not change between starts. Required.
	NodeID string
	// Advertise is the host:port at which workers and other coordinators reach
	// this one. Default: the listen address.
	Advertise string
	// Peers are all coordinators of a new cluster, including this one. All must
	// start with the same list. It is used only if DataDir is new.
	Peers []journal.Peer
	// Join makes a coordinator with a new DataDir wait for admission by the
	// leader of an existing cluster. Not with Peers.
	Join bool
	// Seeds are addresses of other coordinators, which are asked for admission
	// after a join or a change of address. Known members are asked too.
	Seeds []string
	// Founders are the identities that got a certificate before the journal
	// existed, such as the first admin. They are added to the list of identities.
	Founders []pki.Identity
	// Heartbeat: see journal.RaftConfig.
	Heartbeat time.Duration
}

func (c *Config) check() error {
	if c.DataDir == "" {
		return errors.New("open the coordinator: no data directory is given")
	}
	switch {
	case (c.TLS == nil) != (c.CA == nil):
		return errors.New("open the coordinator: TLS and CA must be set together")
	case c.TLS != nil && (c.Socket != "" || c.Token != ""):
		return errors.New("open the coordinator: with TLS there is neither a socket nor a token")
	case c.Gossip != nil && (c.TLS == nil || c.Cluster == nil):
		return errors.New("open the coordinator: gossip is for coordinators of a cluster with TLS")
	case c.TLS == nil && (c.Listen != "" || c.Socket != "") && c.Token == "":
		return errors.New("open the coordinator: a listener needs a token or TLS")
	}
	if c.Cluster != nil && (c.Cluster.NodeID == "" || c.Listen == "") {
		return errors.New("open the coordinator: a Cluster needs a NodeID and a Listen address")
	}
	if c.Listen == "" {
		return nil
	}
	host, _, err := net.SplitHostPort(c.Listen)
	if err != nil {
		return fmt.Errorf("listen address %q: want host:port, as in 127.0.0.1:7480", c.Listen)
	}
	if ip := net.ParseIP(host); c.TLS == nil && host != "localhost" && (ip == nil || !ip.IsLoopback()) {
		return fmt.Errorf("listen address %q: without TLS only loopback addresses are served (127.0.0.1, [::1]): make a cluster with `volley coordinator init`", c.Listen)
	}
	return nil
}

// Default timeouts for workers.
const (
	DefaultWorkerLease    = engine.DefaultWorkerLease
	DefaultReconnectGrace = engine.DefaultReconnectGrace
	DefaultReturnGrace    = engine.DefaultReturnGrace
)

// secretsPurpose separates the key for secrets from other derived keys.
const secretsPurpose = "volley secrets of jobs v1"

// secretKeeper returns what encrypts the secrets of jobs. Every coordinator of
// a cluster must be able to decrypt what any other has encrypted. See package
// secret for where the key is stored.
func (c *Config) secretKeeper() (*secret.Keeper, error) {
	var key []byte
	var err error
	switch {
	case c.CA != nil:
		key, err = c.CA.DeriveKey(secretsPurpose)
	case c.Cluster != nil: // the token is all that they share
		key, err = hkdf.Key(sha256.New, []byte(c.Token), nil, secretsPurpose, secret.KeySize)
	default:
		return secret.InDir(c.DataDir), nil
	}
	if err != nil {
		return nil, err
	}
	return secret.WithKey(key), nil
}

// dialPeer creates a connection to another coordinator.
func (c *Config) dialPeer(addr string) (*grpc.ClientConn, error) {
	as := []grpc.DialOption{grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithPerRPCCredentials(credential.PerRPC(c.Token))}
	if c.TLS != nil {
		as = []grpc.DialOption{grpc.WithTransportCredentials(credentials.NewTLS(pki.ClientTLS(c.TLS, protoAPI)))}
	}
	return grpc.NewClient("passthrough:///"+addr, append(as,
		grpc.WithNoProxy(),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage), grpc.MaxCallSendMsgSize(maxMessage)),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 5 * time.Second}),
		grpc.WithConnectParams(grpc.ConnectParams{
			// Elections take a second or two.
			Backoff:           backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: time.Second},
			MinConnectTimeout: time.Second,
		}),
	)...)
}

// StoredLogs reads the logs that workers have uploaded to their store.
type StoredLogs = api.StoredLogs
