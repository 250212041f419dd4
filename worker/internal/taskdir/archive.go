// SPDX-License-Identifier: Apache-2.0

package taskdir

import (
	"archive/tar"
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"syscall"

	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/job/visit"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// ArchiveFiles adds the files in the directory of an attempt to w, as the folder with that number. It follows links only
// to files within top. A file outside the directory in which the task started gets a name that begins with "_top/".
func ArchiveFiles(w *tar.Writer, number int, top *os.Root, q *volleyv1.LeftFilesQuery) error {
	var archive func(path string) error
	archive = func(path string) error {
		file, err := top.OpenFile(cmp.Or(path, "."), os.O_RDONLY|syscall.O_NONBLOCK, 0) // a named pipe must not block
		entry, _ := top.Lstat(cmp.Or(path, "."))
		if err != nil {
			if entry == nil || !entry.IsDir() && !entry.Mode().IsRegular() {
				return nil
			}
			return err
		}
		defer file.Close()
		if entry == nil || !entry.IsDir() {
			return archiveFile(w, number, path, file, q)
		}
		names, err := file.Readdirnames(-1) // fs.WalkDir refuses names that are not UTF-8
		for i := 0; err == nil && i < len(names); i++ {
			err = archive(strings.TrimPrefix(path+"/"+names[i], "/"))
		}
		return err
	}
	return archive("")
}

func archiveFile(w *tar.Writer, number int, path string, file fs.File, q *volleyv1.LeftFilesQuery) error {
	name, isBelowStart := strings.CutPrefix(path, q.GetStartSubdir()+"/")
	if !isBelowStart && q.GetStartSubdir() != "" {
		name = "_top/" + name
	}
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() || len(q.GetNames()) > 0 && !provenance.Ignores(q.GetNames(), name) {
		return err
	}
	h := &tar.Header{Name: strconv.Itoa(number) + "/" + name, Mode: int64(info.Mode().Perm()), Size: info.Size()}
	if q.GetListOnly() {
		h.Size, h.PAXRecords = 0, map[string]string{visit.SizeRecord: strconv.FormatInt(info.Size(), 10)}
	}
	if err := w.WriteHeader(h); err != nil {
		return err
	}
	if _, err := io.CopyN(w, file, h.Size); err != nil {
		return fmt.Errorf("read %s: %w", name, err)
	}
	return nil
}
