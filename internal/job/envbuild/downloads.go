// SPDX-License-Identifier: Apache-2.0

package envbuild

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/pyenv"
	"github.com/volley-batch/volley/internal/sys/bootid"
	"github.com/volley-batch/volley/internal/sys/hostcache"
)

// downloadsKind is that of the entry with the caches of uv and pip.
const downloadsKind = "downloads"

// buildWithDownloads is buildEnvironment with the caches of uv and pip in the host's cache, whose place and bounds
// then hold for them too.
func buildWithDownloads(ctx context.Context, r Request, settings pyenv.Settings, dir string) error {
	if r.Sandbox != nil { // installers can write only to dir
		return buildEnvironment(ctx, &r, settings, dir)
	}
	if !strings.HasPrefix(dir, r.Cache.Dir()+"/") { // the cache is full, and this is its fallback
		r.Env = slices.Concat(r.Env, []string{"UV_NO_CACHE=1", "PIP_NO_CACHE_DIR=1"})
		return buildEnvironment(ctx, &r, settings, dir)
	}
	// After a power cut, an installer would copy half-written files from its cache.
	downloads, err := r.Cache.Acquire(ctx, downloadsKind, "boot-"+bootid.Read(), func(path string) error { return os.Mkdir(path, 0o700) })
	if err != nil {
		return err
	}
	defer downloads.Release()
	r.Env = append(installerCacheVariables(pyenv.Variables(r.Env), downloads.Path), r.Env...)
	err = buildEnvironment(ctx, &r, settings, dir)
	if hostcache.IsNoSpace(err) { // or the downloads would keep the disk full
		downloads.Discard(ctx)
	}
	return err
}

// installerCacheVariables leaves an installer the cache that the user has filled on this node, since that saves downloads.
func installerCacheVariables(node map[string]string, dir string) (variables []string) {
	hasOwn := func(pattern string) bool {
		found, _ := filepath.Glob(filepath.Join(cmp.Or(node["XDG_CACHE_HOME"], node["HOME"]+"/.cache"), pattern))
		return len(found) > 0
	}
	if !hasOwn("uv/archive-*") && node["UV_LINK_MODE"] != "symlink" { // an eviction would break such links
		variables = append(variables, "UV_CACHE_DIR="+dir+"/uv")
	}
	if !hasOwn("pip/http*") {
		variables = append(variables, "PIP_CACHE_DIR="+dir+"/pip")
	}
	return variables
}
