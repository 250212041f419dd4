// SPDX-License-Identifier: Apache-2.0

package workerstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/coordinator/api"
	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/data/poolstore"
	"github.com/volley-batch/volley/internal/job/builtin"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/checkpoint"
	"github.com/volley-batch/volley/worker/logs"
	"github.com/volley-batch/volley/worker/output"
)

// Config configures a Store.
type Config struct {
	Engine *engine.Engine
	// OpenShared opens the store of all coordinators. If it is nil, objects are kept in Dir.
	OpenShared func(context.Context) (objstore.Store, error)
	Dir        string
	// Marker is a file that exists once a worker has used the store. Its time is when blocks were last collected.
	Marker string
	// OtherLogs reads the logs of workers that have a store. It may be nil.
	OtherLogs api.StoredLogs
	// Pools may be nil.
	Pools *poolstore.Set
	// HasPeers reports whether there are other coordinators.
	HasPeers func() bool
	Log      *slog.Logger
}

// Store is safe for concurrent use.
type Store struct {
	cfg      Config
	logs     logs.StoreReader
	poolLogs poolLogs
	served   atomic.Pointer[servedStore] // nil until a worker calls
}

type servedStore struct {
	objects objstore.Store
	// prefixes are open to workers. The rest may be outputs, or belong to another cluster or program.
	prefixes []string
}

// New returns a store that is opened at its first use.
func New(c Config) *Store {
	s := &Store{cfg: c, poolLogs: poolLogs{pools: c.Pools}}
	s.logs.OpenStore = s.OpenObjects
	return s
}

// OpenObjects opens the whole store, for the coordinator's own use.
func (s *Store) OpenObjects(ctx context.Context) (objstore.Store, error) {
	if s.cfg.OpenShared != nil {
		return s.cfg.OpenShared(ctx)
	}
	if err := os.MkdirAll(s.cfg.Dir, 0o700); err != nil {
		return nil, err
	}
	return objstore.OpenDir(s.cfg.Dir)
}

func (s *Store) wasUsed() bool {
	_, err := os.Stat(s.cfg.Marker)
	return err == nil
}

// isSplit reports whether each of several coordinators has only what it got as the leader.
func (s *Store) isSplit() bool { return s.cfg.OpenShared == nil && s.cfg.HasPeers() }

// StoreFor is rpcstore.Server.StoreFor.
func (s *Store) StoreFor(ctx context.Context, keys ...string) (objstore.Store, error) {
	if err := s.openForWorkers(ctx); err != nil {
		return nil, err
	}
	served := s.served.Load()
	for _, key := range keys {
		if !slices.ContainsFunc(served.prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) }) {
			return nil, fmt.Errorf("%w: %.100q is no log or checkpoint of this cluster", objstore.ErrDenied, key)
		}
	}
	return served.objects, nil
}

func (s *Store) openForWorkers(ctx context.Context) error {
	if s.served.Load() != nil {
		return nil
	}
	var cluster string
	if err := s.cfg.Engine.View(ctx, func(st *state.State) { cluster = st.ClusterID() }); err != nil {
		return request.ToStatus(err)
	}
	objects, err := s.OpenObjects(ctx)
	if err == nil {
		err = objstore.Probe(ctx, objects) // checkpoints are fenced by conditions
	}
	if err == nil && !s.wasUsed() {
		err = os.WriteFile(s.cfg.Marker, nil, 0o600)
	}
	if err != nil {
		return err
	}
	first := s.served.CompareAndSwap(nil, &servedStore{objects, append(checkpoint.KeyPrefixes(cluster+"/"), output.ArchivePrefix+cluster+"/")})
	if first && s.isSplit() {
		s.cfg.Log.Warn("logs and checkpoints of workers are on this coordinator only, and missing while another leads: give all coordinators the same --store", "dir", s.cfg.Dir)
	}
	return nil
}

// ReadLog implements api.StoredLogs.
func (s *Store) ReadLog(ctx context.Context, cluster, dir string, r *volleyv1.LogRequest, send func([]byte) error) error {
	urls := s.cfg.Pools.ListURLs()
	if slices.Contains(urls, dir) {
		return s.poolLogs.readLog(ctx, cluster, r, send)
	}
	err := s.readOwnLog(ctx, cluster, dir, r, send)
	if isAbsent := errors.Is(err, errors.ErrUnsupported) || status.Code(err) == codes.NotFound; isAbsent && dir == "" && len(urls) > 0 {
		if poolErr := s.poolLogs.readLog(ctx, cluster, r, send); status.Code(poolErr) != codes.NotFound {
			return poolErr
		}
	}
	return err
}

func (s *Store) readOwnLog(ctx context.Context, cluster, dir string, r *volleyv1.LogRequest, send func([]byte) error) error {
	if dir != builtin.CoordinatorStore { // it may be here all the same: a removed node has no labels
		err := errors.ErrUnsupported
		if s.cfg.OtherLogs != nil {
			err = s.cfg.OtherLogs.ReadLog(ctx, cluster, dir, r, send)
		}
		if !errors.Is(err, errors.ErrUnsupported) || !s.wasUsed() {
			return err
		}
	}
	err := s.logs.ReadLog(ctx, cluster, "", r, send)
	if status.Code(err) == codes.NotFound && s.isSplit() {
		return errors.New("without a common --store, each coordinator has only what was uploaded while it led")
	}
	return err
}
