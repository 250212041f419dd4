// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"syscall"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/worker/fetch"
)

const (
	// fetchDir holds the objects that tasks have as local files. It is below workDir, which a sandbox shows.
	fetchDir     = workDir + "/" + fetchDirName
	fetchDirName = ".fetched"
)

// openFetched keeps the files of the jobs of adopted tasks, and removes all others.
func openFetched(cfg *Config, adopted []*Adopted) (*fetch.Store, error) {
	var running []uint64
	for _, x := range adopted {
		running = append(running, x.Job)
	}
	return fetch.Open(cfg.path(fetchDir), running, fetch.Limits{}, cfg.Logger)
}

// objectSource returns the source of a job whose records are objects in S3, or files that were sent.
func objectSource(j *Job, set *dataset.Set, node string, log *slog.Logger) fetch.Source {
	client := cmp.Or(j.s3, remote.OwnClient())
	source := fetch.Source{
		Object: func(record uint64) remote.Object {
			f, _ := set.File(record)
			return remote.Object{URL: f.URL, ETag: f.ETag, Size: f.Size}
		},
		Download: func(ctx context.Context, o remote.Object, w io.Writer) error {
			return addFetchRemedy(remote.Download(remote.WithOutageLog(remote.WithClient(ctx, client), log), o, w), node, j.s3 != nil)
		},
	}
	if set.UsesCopies() {
		source.WriteCopy = set.WriteCopy
	}
	return source
}

// addFetchRemedy says whose credentials or disk an error of a download is about. err may be nil.
func addFetchRemedy(err error, node string, asSubmitter bool) error {
	switch denied := errors.Is(err, objstore.ErrDenied); {
	case errors.Is(err, syscall.ENOSPC):
		return fmt.Errorf("the disk of node %s is full (%w). Without `serve`, all objects of the shards that run there must fit: make `shard` smaller, or run fewer at once", node, syscall.ENOSPC)
	case denied && asSubmitter:
		return fmt.Errorf("%w. A job keeps the credentials of its submit, also in `volley rerun`; `volley run` takes new ones once it has ended", err)
	case !asSubmitter && (denied || errors.Is(err, objstore.ErrNoBucket)):
		return fmt.Errorf("%w. The worker on node %s has used its own AWS environment; with `credentials: submitter` under `map` it uses yours", err, node)
	}
	return err
}
