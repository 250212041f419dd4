// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/volley-batch/volley/internal/dataset"
	"github.com/volley-batch/volley/internal/dataset/remote"
	"github.com/volley-batch/volley/internal/objstore"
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

// objectSource returns the source of a job whose records are objects in S3.
func objectSource(j *Job, set *dataset.Set) fetch.Source {
	return fetch.Source{
		Object: func(record uint64) remote.Object {
			f, _ := set.File(record)
			return remote.Object{URL: f.URL, ETag: f.ETag, Size: f.Size}
		},
		Download: func(ctx context.Context, o remote.Object, w io.Writer) error {
			err := remote.Download(j.withCredentials(ctx), o, w)
			if j.s3 == nil && (errors.Is(err, objstore.ErrDenied) || errors.Is(err, objstore.ErrNoBucket)) {
				return fmt.Errorf("%w. The worker has used its own AWS environment; with `credentials: submitter` under `map` it uses yours", err)
			}
			return err
		},
	}
}
