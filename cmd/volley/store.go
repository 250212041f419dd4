// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/coordinator"
	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/data/objstore/s3store"
	"github.com/volley-batch/volley/internal/job/builtin"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/logs"
	"github.com/volley-batch/volley/worker/saver"
)

// storeVariable is the default of --store.
const storeVariable = "VOLLEY_STORE"

// namesCoordinatorStore reports whether --store or VOLLEY_STORE means the coordinator's store. A directory
// called coordinator comes first, as it did before there was such a store; coordinator:// is never one.
func namesCoordinatorStore(getenv func(string) string, where string) bool {
	if where = cmp.Or(where, getenv(storeVariable)); where != builtin.CoordinatorStore {
		return where == builtin.CoordinatorStore+"://"
	}
	info, err := os.Lstat(where)
	return err != nil || info.Mode().IsRegular()
}

// openStore opens the store that --store or VOLLEY_STORE names. It returns nil if neither is set, and for the
// coordinator's store.
func openStore(ctx context.Context, getenv func(string) string, where string) (objstore.Store, error) {
	by := "--store"
	if where == "" {
		where, by = getenv(storeVariable), storeVariable
	}
	switch {
	case where == "", namesCoordinatorStore(getenv, where):
		return nil, nil //nolint:nilnil // no store is configured
	case strings.HasPrefix(where, "s3:"):
		c, err := s3store.ParseURL(where)
		if err != nil {
			return nil, usagef("%s: %w", by, err)
		}
		return s3store.Open(ctx, c)
	case strings.Contains(where, "://"):
		return nil, usagef("%s %s: want a directory, or s3://BUCKET/PREFIX", by, where)
	}
	store, err := objstore.OpenDir(where)
	if errors.Is(err, objstore.ErrNoBucket) {
		// Creating it would hide that the shared file system is not mounted.
		return nil, usagef("%s %s: there is no such directory; make or mount it first", by, where)
	}
	return store, err
}

// storeFingerprint identifies the store of --store or VOLLEY_STORE without revealing its address.
func storeFingerprint(getenv func(string) string, where string) string {
	sum := sha256.Sum256([]byte(cmp.Or(where, getenv(storeVariable))))
	return hex.EncodeToString(sum[:8])
}

// storeLabels tells the coordinator where a store is, if it is a directory.
func storeLabels(getenv func(string) string, where string) []*volleyv1.Label {
	where = cmp.Or(where, getenv(storeVariable))
	dir, err := filepath.Abs(where)
	if err != nil || strings.HasPrefix(where, "s3:") || !utf8.ValidString(dir) {
		return nil
	}
	return []*volleyv1.Label{{Key: builtin.StoreLabel, Value: dir}}
}

// storeDirectory returns the absolute path of the store of --store or VOLLEY_STORE, or "" if that is no directory.
func storeDirectory(getenv func(string) string, where string) string {
	where = cmp.Or(where, getenv(storeVariable))
	isURL := strings.HasPrefix(where, "s3:") || strings.Contains(where, "://")
	if where == "" || isURL || namesCoordinatorStore(getenv, where) {
		return ""
	}
	dir, _ := filepath.Abs(where) // openStore reports the error
	return dir
}

// storePatience is how long a server's start waits for optional work on a directory, whose file server may hang.
const storePatience = 2 * time.Second

// resolveStoreDirectory is storeDirectory without symbolic links, if the store answers in time.
func resolveStoreDirectory(getenv func(string) string, where string) string {
	dir := storeDirectory(getenv, where)
	if dir == "" {
		return ""
	}
	answer := make(chan string, 1)
	go func() {
		resolved, _ := filepath.EvalSymlinks(dir) // openStore reports the error
		answer <- resolved
	}()
	select {
	case resolved := <-answer:
		return cmp.Or(resolved, dir)
	case <-time.After(storePatience):
		return dir
	}
}

// repairStore lets other servers use what an older version of this one has made in dir, which may be "". For a large
// store that goes on in the background.
func repairStore(ctx context.Context, dir string, log *slog.Logger) {
	if dir == "" {
		return
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := objstore.RepairPermissions(ctx, dir); err != nil {
			log.Debug("the permissions in the store are repaired at the next start", "store", dir, "error", err)
		}
	}()
	select {
	case <-done:
	case <-time.After(storePatience):
	}
}

// storedLogs returns a coordinator's reader of the store. It does not wait for the store, so that
// the coordinator starts without it.
func storedLogs(getenv func(string) string, where string) *logs.StoreReader {
	if cmp.Or(where, getenv(storeVariable)) == "" || namesCoordinatorStore(getenv, where) {
		return &logs.StoreReader{}
	}
	// All users share a directory, which is opened early, so that they notice an unmount before their first use.
	var shared atomic.Pointer[objstore.Dir]
	open := func(ctx context.Context) (objstore.Store, error) {
		if shared.Load() == nil {
			store, err := openStore(ctx, getenv, where)
			dir, ok := store.(*objstore.Dir)
			if err != nil || !ok {
				return store, err
			}
			shared.CompareAndSwap(nil, dir)
		}
		return shared.Load(), nil
	}
	if !strings.HasPrefix(cmp.Or(where, getenv(storeVariable)), "s3:") {
		go open(context.Background()) //nolint:errcheck // the first use tries again
	}
	return &logs.StoreReader{OpenStore: open}
}

// storeProbeTimeout bounds a worker's check of its store at start.
const storeProbeTimeout = 10 * time.Second

// openWorkerStore is openStore for a worker. It fails if the store can never work, but only warns if
// it is unreachable.
func openWorkerStore(ctx context.Context, a *app, where string) (objstore.Store, error) {
	store, err := openStore(ctx, a.getenv, where)
	if store == nil || err != nil {
		return nil, err
	}
	if where == builtin.CoordinatorStore {
		a.logger().Warn("the store is the directory ./coordinator; for the coordinator's store, write --store coordinator://")
	}
	repairStore(ctx, storeDirectory(a.getenv, where), a.logger())
	ctx, cancel := context.WithTimeout(ctx, storeProbeTimeout)
	defer cancel()
	if err := objstore.Probe(ctx, store); err != nil {
		if objstore.Permanent(err) {
			return nil, fmt.Errorf("the store for checkpoints and output: %w", err)
		}
		a.logger().Warn("the store for checkpoints and output is not reachable yet", "error", err)
	}
	return store, nil
}

// Errors of openSessionStore: for a cluster, and for a state directory.
var (
	errStoreUnknown  = usagef("the workers' store is not known: name it with --store or %s. What workers keep with a coordinator is in its --store, or else in objects/ below its --data", storeVariable)
	errNoCheckpoints = usagef("no job here has saved checkpoints: `checkpoint: {}` in the job file enables them")
)

// openSessionStore opens the store of --store, or else the one in the session's state directory.
func openSessionStore(ctx context.Context, a *app, where folder.Location, named string) (objstore.Store, error) {
	store, err := openStore(ctx, a.getenv, named)
	if store != nil || err != nil {
		return store, err
	}
	if where.Host != "" {
		return nil, refusedf("the checkpoints are on %s: `volley recall` fetches them when the jobs there have ended", where.Host)
	}
	if !where.IsLocal {
		return nil, errStoreUnknown
	}
	dir := filepath.Join(where.Dir, "worker", saver.StoreDir)
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil, errNoCheckpoints
	}
	return objstore.OpenDir(dir)
}

// poolStoreOfJob returns the bucket of the pool in which a job of the session's state directory has run, or is empty.
func poolStoreOfJob(where folder.Location, spec *volleyv1.JobSpec) string {
	if !where.IsLocal {
		return ""
	}
	return coordinator.StoreOfPool(filepath.Join(where.Dir, "coordinator"), spec.GetPlacement().GetPool())
}
