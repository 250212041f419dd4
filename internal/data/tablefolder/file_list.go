// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/data/rowfiles"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const fileListFolder = receiptFolder + "/files"

var fileListName = lazyregexp.New(`^(\d{20})-(\d{13})\.list$`)

// fileList names the files that belong to the rows of a part.
type fileList struct {
	part uint64
	// submittedAt is when the job was submitted that has written the files, in Unix milliseconds.
	submittedAt int64
}

func (l fileList) pathIn(to string) string {
	return destination.Join(to, fmt.Sprintf("%s/%020d-%013d.list", fileListFolder, l.part, l.submittedAt))
}

func (l fileList) read(ctx context.Context, to string) ([]rowfiles.File, error) {
	encoded, err := readFile(ctx, l.pathIn(to))
	if err != nil {
		return nil, err
	}
	files, err := rowfiles.DecodeList(encoded)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", l.pathIn(to), err)
	}
	return files, nil
}

func (l fileList) write(ctx context.Context, to string, files []rowfiles.File) error {
	return destination.Write(ctx, l.pathIn(to), destination.Options{}, func(w io.Writer) error {
		_, err := w.Write(rowfiles.EncodeList(files))
		return err
	})
}

// timeOfSubmit returns the time in the id of a folder, or 0. Unlike that of the job, workers know it too.
func timeOfSubmit(folderID string) int64 {
	digits, _, _ := strings.Cut(folderID, "-")
	milliseconds, _ := strconv.ParseInt(digits, 10, 64)
	return milliseconds
}

// AnnounceFiles notes in a table which files the rows of a part have. It comes before any of them is written, so that
// the next run knows what may have been replaced. It fails if a newer job has the table.
func AnnounceFiles(ctx context.Context, table *volleyv1.ResultTable, job, part uint64, files []rowfiles.File) error {
	list := fileList{part, timeOfSubmit(table.GetFolderId())}
	var last publisherNote
	if err := readNote(ctx, table.GetTo(), publisherFile, &last); err != nil {
		return err
	}
	if last.Job > job && last.SubmittedAt > list.submittedAt {
		return fmt.Errorf("%s has the table of the newer job %d, whose files stay", table.GetTo(), last.Job)
	}
	return list.write(ctx, table.GetTo(), files)
}
