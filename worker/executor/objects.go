// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"syscall"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/worker/fetch"
	"github.com/volley-batch/volley/worker/limit"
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

// objectFetcher gets the files of a job that NeedsFetching.
type objectFetcher struct {
	job  *Job
	set  *dataset.Set
	web  *limit.Downloader // nil: no cell has an HTTP URL
	node string
	log  *slog.Logger
}

func (f objectFetcher) source() fetch.Source {
	return fetch.Source{
		FilesPerRecord: f.set.FilesPerRecord(), WriteFile: f.writeFile, HasWebFiles: f.web != nil,
		Object: func(number uint64) remote.Object { return objectToFetch(f.set, number) },
	}
}

func (f objectFetcher) writeFile(ctx context.Context, number uint64, out *os.File) error {
	o, kind := f.set.FileToFetch(number)
	switch {
	case kind == dataset.SentFile:
		return f.set.WriteCopy(ctx, number, out)
	case kind == dataset.WebFile && f.web != nil:
		err := f.web.Download(ctx, o.URL, out)
		if _, isOfURL := errors.AsType[*limit.DownloadError](err); isOfURL {
			return &fetch.OwnError{Err: err}
		}
		return addFetchRemedy(err, f.node, false)
	}
	ctx = remote.WithOutageLog(remote.WithClient(ctx, cmp.Or(f.job.s3, remote.OwnClient())), f.log)
	return addFetchRemedy(remote.Download(ctx, o, out), f.node, f.job.s3 != nil)
}

// guessedWebBytes stands for the size of a file on the web until it is fetched.
const guessedWebBytes = 1 << 20

// objectToFetch returns a file as package fetch names and counts it. The copy of a URL is named after its path.
func objectToFetch(set *dataset.Set, number uint64) remote.Object {
	o, kind := set.FileToFetch(number)
	if kind != dataset.WebFile {
		return o
	}
	return remote.Object{URL: "/" + strings.TrimPrefix(limit.PathOfURL(o.URL), "/"), Size: guessedWebBytes}
}

// addFetchRemedy says whose credentials or disk an error of a download is about. err may be nil.
func addFetchRemedy(err error, node string, asSubmitter bool) error {
	switch denied := errors.Is(err, objstore.ErrDenied); {
	case errors.Is(err, syscall.ENOSPC):
		return fmt.Errorf("the disk of node %s is full (%w). Without `serve`, all objects of the shards that run there must fit: make `shard` smaller, or run fewer at once", node, syscall.ENOSPC)
	case denied && asSubmitter:
		return fmt.Errorf("%w. A job gets new credentials from the same AWS profile while `volley run`, `volley wait` or a script waits for it, and with `volley rerun`", err)
	case !asSubmitter && (denied || errors.Is(err, objstore.ErrNoBucket)):
		return fmt.Errorf("%w. The worker on node %s has used its own AWS environment; with `credentials: submitter` it uses yours", err, node)
	}
	return err
}
