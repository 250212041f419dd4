// SPDX-License-Identifier: Apache-2.0

package partrows

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/volley-batch/volley/internal/data/parquetpart"
	"github.com/volley-batch/volley/internal/data/tablefolder"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Downloader writes content that a job has stored by its digest, as Client.ReadOutput does.
type Downloader func(ctx context.Context, job string, digest []byte, w io.Writer) error

// Table finds the parts of a job.
type Table struct {
	job, folder, folderID string
	// fields has the names that the job's records have.
	fields   map[string]bool
	locator  *tablefolder.Locator
	download Downloader
}

// TableOf returns nil unless the tasks of the job write its table.
func TableOf(job string, spec *volleyv1.JobSpec, download Downloader) *Table {
	results := spec.GetResults()
	if !results.GetWrittenByTasks() {
		return nil
	}
	t := &Table{
		job: job, folder: results.GetTo(), folderID: results.GetFolderId(),
		fields: map[string]bool{}, locator: tablefolder.NewLocator(results.GetTo()), download: download,
	}
	for _, name := range spec.GetSpace().GetMap().GetData().GetColumns() {
		t.fields[name] = true
	}
	return t
}

// errRowDropped is that of a part which was rewritten without a row.
var errRowDropped = fmt.Errorf("a row is gone: %w", fs.ErrNotExist)

// usePart calls use with the part of a row. It does so again after an error, since the publisher may have moved
// or replaced an object while it was read.
func (t *Table) usePart(ctx context.Context, at *volleyv1.PartRows, use func(*parquetpart.Part) error) (err error) {
	const tries = 2
	for range tries {
		err = t.usePartOnce(ctx, at, use)
		if err == nil || ctx.Err() != nil {
			return ctx.Err()
		}
	}
	switch {
	case !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("read the rows of job %s from %s: %w", t.job, t.folder, err)
	case tablefolder.HasMarker(ctx, t.folder, t.folderID):
		return fmt.Errorf("some rows of job %s are no longer in %s: a later run has replaced them, or a part was deleted or changed; read the newest job, or run it again", t.job, t.folder)
	}
	return fmt.Errorf("the rows of job %s are in %s, which was deleted or cannot be reached from this machine: read them where that folder is, or run the job again", t.job, t.folder)
}

func (t *Table) usePartOnce(ctx context.Context, at *volleyv1.PartRows, use func(*parquetpart.Part) error) error {
	inFolder, notFound := t.locator.OpenPart(ctx, at.GetPart())
	if notFound == nil {
		defer inFolder.Close()
		return use(inFolder.Part)
	}
	if len(at.GetDigest()) == 0 {
		return notFound
	}
	f, err := os.CreateTemp("", "volley-part-*")
	if err != nil {
		return err
	}
	defer f.Close()
	os.Remove(f.Name()) // so that nothing is left behind however the process ends
	if err := t.download(ctx, t.job, at.GetDigest(), f); err != nil {
		return notFound // the content is freed when the table is published
	}
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	part, err := parquetpart.Open(f, size)
	if err != nil {
		return err
	}
	return use(part)
}
