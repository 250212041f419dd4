// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/volley-batch/volley/internal/text/finding"
)

// Directory checks the data directory of a coordinator or a worker, or the state directory of
// volley run, which has both.
func Directory(ctx context.Context, dir string) (r Report) {
	info, err := os.Stat(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		r.fail("directory", dir, "give the server's --data directory", "there is no such directory")
		return r
	case err != nil:
		r.fail("directory", dir, "run this as the user of the server", "%v", err)
		return r
	case !info.IsDir():
		r.fail("directory", dir, "give the server's --data directory", "it is a file")
		return r
	}
	has := func(name string) bool {
		_, err := os.Lstat(filepath.Join(dir, name))
		return err == nil
	}
	switch {
	case has("coordinator"), has(pointerFile):
		checkCommon(ctx, &r, dir)
		if !has(pointerFile) {
			checkCoordinatorDir(ctx, &r, filepath.Join(dir, "coordinator"))
		}
		if log := filepath.Join(dir, "background.log"); has("background.log") {
			r.ok("background", log, "the log of background processes that continue jobs whose command has ended")
		}
		if has("worker") {
			checkWorkerDir(ctx, &r, filepath.Join(dir, "worker"))
		}
	case has("journal"):
		checkCommon(ctx, &r, dir)
		checkCoordinatorDir(ctx, &r, dir)
	case has("node-id"), has("spool"):
		checkCommon(ctx, &r, dir)
		checkWorkerDir(ctx, &r, dir)
	default:
		r.warn("directory", finding.DataDirectoryEmpty.New(dir, "it is neither a coordinator's nor a worker's: it has no journal, node-id or spool"))
	}
	return r
}

// checkCommon runs the checks that apply to every directory.
func checkCommon(ctx context.Context, r *Report, dir string) {
	checkPermissions(ctx, r, dir)
	checkFreeSpace(r, dir)
}

func readTrimmed(path string) string {
	b, err := os.ReadFile(path)
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}
