// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/table"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// TaskShard is an unread shard, with what its task has found in it.
type TaskShard struct {
	*BuiltUnit
	// content is the task's copy; nil: the shard is read in place.
	content remote.ReaderAtCloser
}

// ReadShard identifies the records of a result of Set.UnreadShard. One in S3 is first copied to a file in dir, so it
// crosses the network once. A shard that is damaged, refused or gone is no error, but has Unit.error.
func ReadShard(ctx context.Context, m *volleyv1.Map, set *Set, unread *volleyv1.Unit, dir string) (*TaskShard, error) {
	var planned schema
	if err := json.Unmarshal([]byte(set.data.GetSchema()), &planned); err != nil {
		return nil, fmt.Errorf("read the schema of the data set: %w", err)
	}
	source := unitSource{m: m, at: set.at}
	for _, key := range planned.Partitions {
		source.partitions = append(source.partitions, partition{key, table.Number})
	}
	shard := new(TaskShard)
	var err error
	if set.IsInS3() {
		remote.NoteReadable(ctx, set.at.label(set.index.files.at(0)))
		shard.content, err = downloadShard(ctx, m, set.at.object(fileOfShard(set.at, unread)), dir)
		source.at.download = shard.content
	}
	if err == nil {
		shard.BuiltUnit, err = source.buildShard(ctx, unread)
	}
	if err == nil {
		err = shard.setSchema(&planned)
	}
	if err == nil {
		return shard, nil
	}
	shard.Close()
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	failed := &volleyv1.Unit{Name: unread.GetName(), Etag: unread.GetEtag(), Size: unread.GetSize()}
	switch damage := findDamage(unread, err); {
	case damage != nil:
		failed.Error = damage.Msg
		failed.IsMissed = isPassingFault(remote.FindObjectError(err))
	case hasChangedHere(set.at, fileOfShard(set.at, unread)):
		failed.Error = "it has changed or gone since it was listed"
		failed.IsMissed = true
	default:
		return nil, err
	}
	return &TaskShard{BuiltUnit: &BuiltUnit{Unit: failed}}, nil
}

// isPassingFault reports whether a result of remote.FindObjectError need not have been there at the time of the listing.
func isPassingFault(cause error) bool {
	return cause != nil && !errors.Is(cause, remote.ErrRefused) && !errors.Is(cause, remote.ErrArchived)
}

// hasChangedHere reports whether a local file is not as listed, although this node has its folder.
func hasChangedHere(at location, f listedFile) bool {
	return at.bucketURL == "" && sharding.NotOnThisNode(at.folderOf(f)) == nil && at.check(f) != nil
}

// downloadShard copies an object, or of Parquet only the columns that a map needs.
func downloadShard(ctx context.Context, m *volleyv1.Map, object remote.Object, dir string) (remote.ReaderAtCloser, error) {
	content, err := newPartialCopy(ctx, object, dir)
	if err != nil {
		return nil, err
	}
	needed := []table.Extent{{Size: object.Size}}
	if m.GetFormat() == formatParquet && len(m.GetColumns()) > 0 {
		err = content.fetchAll(ctx, []table.Extent{{Size: copiedHeadBytes}, {Offset: object.Size - copiedTailBytes, Size: copiedTailBytes}})
		if err != nil {
			return nil, errors.Join(err, content.Close())
		}
		footer, err := table.ReadParquetFooter(table.Source{Name: object.URL, Data: content, Size: object.Size})
		if err == nil { // otherwise the reading of the whole names the fault
			needed = footer.Locate(table.View{Columns: slices.Concat(m.GetColumns(), m.GetKeyColumns())})
		}
	}
	if err := content.fetchAll(ctx, needed); err != nil {
		return nil, errors.Join(err, content.Close())
	}
	return content, nil
}

// Readers of Parquet begin with so much of the two ends of a file: package table, and the Python package.
const (
	copiedHeadBytes = 64 << 10
	copiedTailBytes = 256 << 10
)

// Close frees the copy. s may be nil.
func (s *TaskShard) Close() {
	if s == nil {
		return
	}
	s.BuiltUnit.Close()
	if s.content != nil {
		_ = s.content.Close() // a temporary file
	}
}
