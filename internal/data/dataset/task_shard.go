// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"errors"
	"os"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/objstore"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// DownloadedShard is a task's copy of an unread shard, with what the task has found in it.
type DownloadedShard struct {
	*BuiltUnit
	file *os.File
}

// DownloadShard copies a result of Set.UnreadShard to a file in dir, and identifies its samples there. So the shard
// crosses the network once. One that is damaged, changed or gone is no error, but has Unit.error.
func DownloadShard(ctx context.Context, m *volleyv1.Map, set *Set, unread *volleyv1.Unit, dir string) (*DownloadedShard, error) {
	file, err := os.CreateTemp(dir, ".shard-")
	if err != nil {
		return nil, err
	}
	shard := &DownloadedShard{file: file}
	_ = os.Remove(file.Name()) // so that a kill leaves nothing
	at := set.at
	f := fileOfShard(at, unread)
	if err = remote.Download(ctx, at.object(f), file); err == nil {
		at.download = file
		shard.BuiltUnit, err = buildUnit(ctx, m, at, "", []listedFile{f})
	}
	damage, isDamaged := errors.AsType[*DamageError](err)
	switch {
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	case isDamaged:
		shard.BuiltUnit = newFailedUnit(describeShard(at, f), damage.Files[0].Msg)
		return shard, nil
	case errors.Is(err, objstore.ErrNotFound), errors.Is(err, remote.ErrChanged):
		shard.BuiltUnit = newFailedUnit(describeShard(at, f), "it has changed or gone since it was listed")
		return shard, nil
	}
	if err != nil {
		shard.Close()
		return nil, err
	}
	return shard, nil
}

func newFailedUnit(u *volleyv1.Unit, why string) *BuiltUnit {
	u.Error = why
	return &BuiltUnit{Unit: u}
}

// Close frees the copy. s may be nil.
func (s *DownloadedShard) Close() {
	if s != nil {
		_ = s.file.Close() // a temporary file
	}
}
