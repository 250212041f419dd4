// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/table"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

var errOtherRecords = errors.New("that version would read other records from the data")

// ToManifest replaces the data set of a loaded map with a manifest, the form that
// the first release runs. If the map cannot have that form, the error says why
// and l is unchanged. The caller still closes l.Data, but uploads none of its blobs.
func ToManifest(ctx context.Context, l *Loaded) error {
	spec, m := l.Spec, l.Spec.GetSpace().GetMap()
	old := &volleyv1.Map{Over: m.GetOver(), Format: m.GetFormat(), Shard: m.GetShard()}
	if old.Format == volleyv1.MapFormat_MAP_FORMAT_TSV {
		old.Format = volleyv1.MapFormat_MAP_FORMAT_CSV
	}
	switch {
	case sharding.MapFeatureOfFormat9(spec) != "":
		return errors.New("that version has no " + sharding.MapFeatureOfFormat9(spec))
	case m.GetGrow() != nil:
		return errors.New("that version has no grow")
	case m.GetServe(), m.GetOnError() != 0, m.GetDelimiter() != "", m.GetEncoding() != "":
		return errors.New("that version has no serve, onError, delimiter or encoding")
	case remote.IsURL(m.GetOver()), old.Format > volleyv1.MapFormat_MAP_FORMAT_FILES, table.DetectFormat(m.GetOver()) == table.Workbook:
		return errors.New("that version reads no S3, Parquet or JSON lists, and no workbooks")
	}
	manifest, err := sharding.BuildManifest(ctx, spec.GetSubmitDir(), old)
	if err != nil {
		return fmt.Errorf("that version cannot read the data: %w", err)
	}
	renamed, err := compareWithManifest(ctx, l, manifest)
	if err != nil {
		return err
	}
	shards, err := sharding.Split(manifest, old.GetShard())
	if err != nil {
		return err
	}
	if old.ShardDigests, err = sharding.ShardDigests(ctx, manifest, spec.GetSubmitDir(), shards); err != nil {
		return err
	}
	names := columnNames{hideBuiltins: old.GetShard() == nil}
	for _, alias := range sharding.RenamePlaceholders(proto.CloneOf(spec), renamed) {
		if names.keepsMeaning(renamed[alias]) {
			return fmt.Errorf("that version has no {%s}", alias)
		}
	}
	sharding.RenamePlaceholders(spec, renamed)
	old.Manifest = manifest.Encode()
	spec.Space, l.Size = &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: old}}, shards.Len()
	return nil
}

// compareWithManifest checks that a manifest has the records of the map's data
// set, and returns its names of the columns whose aliases it does not know. The
// first record shows a delimiter, encoding or compression that it has misread.
func compareWithManifest(ctx context.Context, l *Loaded, manifest *sharding.Manifest) (renamed map[string]string, err error) {
	data := l.Spec.GetSpace().GetMap().GetData()
	names, listed := manifest.Params()
	if manifest.Records() != data.GetRecords() || listed == data.GetOpenColumns() || listed && len(names) != len(data.GetColumns()) {
		return nil, errOtherRecords
	}
	aliases, err := sharding.ColumnAliases(data.GetColumns())
	if err != nil {
		return nil, err
	}
	set, err := dataset.Open(ctx, l.Spec, l.Data)
	if err != nil {
		return nil, err
	}
	oldReader, err := manifest.Open(l.Spec.GetSubmitDir())
	if err != nil {
		return nil, err
	}
	defer oldReader.Close() //nolint:errcheck // only read
	reader := set.NewReader(ctx)
	defer reader.Close() //nolint:errcheck // only read
	oldFirst, oldErr := oldReader.Record(0)
	first, err := reader.Point(0)
	if err := errors.Join(oldErr, err); err != nil {
		return nil, err
	}
	renamed = map[string]string{}
	for i, name := range names {
		was, _ := oldFirst.Point.Get(name)
		// JSON has one reading, but a manifest writes its values in other ways.
		if is, _ := first.Get(aliases[i]); is.String() != was.String() && manifest.Format() != volleyv1.MapFormat_MAP_FORMAT_JSONL {
			return nil, errOtherRecords
		}
		if aliases[i] != name {
			renamed[aliases[i]] = name
		}
	}
	return renamed, nil
}
