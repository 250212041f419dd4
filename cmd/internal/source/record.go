// SPDX-License-Identifier: Apache-2.0

package source

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/data/dataset"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// fetchedBlobs gives package dataset the blobs of a coordinator, as temporary files.
type fetchedBlobs struct{ store Store }

// Open implements dataset.Blobs.
func (b fetchedBlobs) Open(ctx context.Context, digest []byte) (*os.File, error) {
	f, err := os.CreateTemp("", "volley-blob-")
	if err != nil {
		return nil, err
	}
	err = errors.Join(os.Remove(f.Name()), content{digest: digest, isStored: true}.copyTo(ctx, b.store, f))
	if err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// addRecord writes `map` for the one record of a task. In a map over files, it returns that file.
func addRecord(ctx context.Context, w *jobFileWriter, store Store) (file dataset.File, _ error) {
	m := w.spec.GetSpace().GetMap()
	if m == nil {
		return file, nil
	}
	if m.GetData() == nil || m.GetTyped() || w.spec.GetResults().GetWrittenByTasks() {
		return file, refusef("the program of job %s reads its data by itself, so one record cannot be taken out", w.task.Job.GetId())
	}
	set, err := dataset.Open(ctx, w.spec, fetchedBlobs{store})
	if err != nil {
		return file, err
	}
	if w.task.Index >= set.Records() {
		return file, &client.Error{Kind: client.NotFound, Msg: fmt.Sprintf("job %s has no record %d in its data", w.task.Job.GetId(), w.task.Index)}
	}
	reader := set.NewReader(ctx)
	defer reader.Close() // opened for reading
	var record bytes.Buffer
	if err := reader.WriteRecords(&record, []sharding.Run{{First: w.task.Index, Count: 1}}); err != nil {
		return file, fmt.Errorf("read the record: %w", err)
	}
	node := newMapping()
	file, isFile := set.File(w.task.Index)
	switch {
	case isFile && filepath.IsLocal(file.Name) && file.Path != "" && filepath.IsLocal(m.GetOver()) && m.GetOverList() == "":
		node.setText("over", m.GetOver()) // it matches only this file now, and parameters such as {relpath} stay the same
		node.setText("format", "files")
	case isFile && file.Path == "":
		node.setText("over", file.URL)
		node.setText("format", "files")
	case isFile:
		node.setText("over", w.rewritePaths(file.Path))
		node.setText("format", "files")
	default:
		w.ownFiles[set.RecordsName()] = record.Bytes()
		node.setText("over", path.Join(OwnDir, set.RecordsName()))
		addDialect(node, set, m)
	}
	addMapSettings(node, m)
	w.root.set("map", node.Node)
	return file, nil
}

// addDialect says how to read what WriteRecords has written, since one row is too little to tell.
func addDialect(node mapping, set *dataset.Set, m *volleyv1.Map) {
	switch path.Ext(set.RecordsName()) {
	case ".txt":
		node.setText("format", "lines")
	case ".csv":
		delimiter, hasHeader := set.RecordsDialect()
		node.setText("delimiter", string(delimiter))
		if !hasHeader {
			node.set("header", textsNode(m.GetData().GetColumns(), unchanged))
		}
	}
}

func addMapSettings(node mapping, m *volleyv1.Map) {
	if m.GetShard() != nil {
		shard := newLine()
		shard.setNumber("rows", 1, "")
		node.set("shard", shard.Node)
	}
	if m.GetServeLines() {
		node.setText("serve", "lines")
	} else {
		node.setIfTrue("serve", m.GetServe())
	}
}
