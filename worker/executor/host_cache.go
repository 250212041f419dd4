// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"context"
	"path/filepath"
	"time"

	"github.com/volley-batch/volley/internal/sys/hostcache"
	"github.com/volley-batch/volley/worker/sandbox"
	"github.com/volley-batch/volley/worker/stage"
)

// openCacheTimeout outlasts the wait for the lock of a machine that has died.
const openCacheTimeout = 20 * time.Second

// ownCacheDir lies among the blobs, which tasks see from sandboxes and images.
func ownCacheDir(data string) string { return filepath.Join(data, blobsDir, stage.CacheDir) }

// openCaches sets cfg.cache and cfg.ownCache.
func openCaches(ctx context.Context, cfg *Config) {
	options := hostcache.Options{OtherUsers: true, MinFreeBytes: max(cfg.MinFreeBytes, 0)}
	if cfg.HostCacheDir == "" {
		options.Remedy = "move the worker's directory (--data, or else .volley) to a larger disk"
	}
	cfg.ownCache = hostcache.New(ownCacheDir(cfg.DataDir), options)
	cfg.cache = cfg.ownCache
	if cfg.HostCacheDir == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, openCacheTimeout)
	defer cancel()
	options.OtherUsers, options.Fallback = cfg.tasksHaveOtherUser(), cfg.ownCache
	var err error
	cfg.cache, err = hostcache.Open(ctx, cfg.HostCacheDir, options)
	if err == nil && cfg.tasksHaveOtherUser() { // without mount namespaces, they may be unable to enter root's home
		_, err = sandbox.Inspect(withDirectories(*cfg.Sandbox, cfg))
	}
	if err != nil {
		cfg.Logger.Warn("files and environments will not last until the next run; name another folder in VOLLEY_CACHE_DIR", "error", err)
		cfg.cache = cfg.ownCache
	}
}
