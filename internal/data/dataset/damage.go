// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxExplainedFiles is for how many damaged files a message has the reason. It names the others too.
const maxExplainedFiles = 10

// DamageError has the files of a source whose content is wrong, in the order of their names.
type DamageError struct {
	Files []*table.Error
	// Hint is BuildOptions.DamageHint.
	Hint string
}

func (e *DamageError) Error() string {
	return strings.TrimSuffix(e.describeFiles()+"; "+e.Hint, "; ")
}

func (e *DamageError) describeFiles() string {
	if len(e.Files) == 1 {
		return e.Files[0].Error()
	}
	var explained, named []string
	for i, f := range e.Files {
		if i < maxExplainedFiles {
			explained = append(explained, f.Error())
		} else {
			named = append(named, f.Name)
		}
	}
	if len(named) > 0 {
		explained = append(explained, "also "+strings.Join(named, ", "))
	}
	return fmt.Sprintf("%d files cannot be read: %s", len(e.Files), strings.Join(explained, "; "))
}

// Unwrap returns the error of the first file.
func (e *DamageError) Unwrap() error { return e.Files[0] }

// toWarning is for files that are left out. It returns nil if there are none.
func (e *DamageError) toWarning() *volleyv1.Finding {
	if len(e.Files) == 0 {
		return nil
	}
	return finding.DamagedFile.New("", e.Error(), "count", strconv.Itoa(len(e.Files)))
}

// findDamage returns what is wrong with a shard whose reading has failed, or nil if others would fail too.
func findDamage(shard *volleyv1.Unit, err error) *table.Error {
	if damage, ok := errors.AsType[*DamageError](err); ok {
		return damage.Files[0]
	}
	if cause := remote.FindObjectError(err); cause != nil {
		return &table.Error{Name: shard.GetName(), Msg: cause.Error()}
	}
	if e, ok := errors.AsType[*sharding.Error](err); ok && e.Value == shard.GetName() && errors.Is(e.Err, fs.ErrPermission) {
		return &table.Error{Name: shard.GetName(), Msg: fs.ErrPermission.Error()}
	}
	return nil
}

// watchedReader notes whether reading has failed, which says nothing about the content.
type watchedReader struct {
	io.ReaderAt
	hasFailed atomic.Bool
}

func (r *watchedReader) ReadAt(p []byte, offset int64) (int, error) {
	n, err := r.ReaderAt.ReadAt(p, offset)
	if err != nil && !errors.Is(err, io.EOF) {
		r.hasFailed.Store(true)
	}
	return n, err
}

// classifyError turns an error about the content into a *DamageError.
func (r *watchedReader) classifyError(err error) error {
	if damage, ok := errors.AsType[*table.Error](err); ok && !r.hasFailed.Load() {
		return &DamageError{Files: []*table.Error{damage}}
	}
	return err
}

// nameFurtherDamage adds the files of a text table that follow the one which has failed with err, as far as they are
// damaged too. Otherwise each attempt would find just one.
func nameFurtherDamage(s *tableScanner, copies []copiedFile, failed int, err error) error {
	damaged, ok := errors.AsType[*DamageError](err)
	if !ok {
		return err
	}
	readAll := func(src table.Source, _ listedFile, _ copiedFile) error {
		r, err := table.Open(src, s.options)
		if err != nil {
			return err
		}
		defer func() { _ = r.Close() }() // opened for reading
		for err == nil && s.ctx.Err() == nil {
			_, err = r.Next()
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	}
	for i := failed + 1; i < s.found.n && s.ctx.Err() == nil; i++ {
		if more, ok := errors.AsType[*DamageError](s.withFile(i, copies, readAll)); ok {
			damaged.Files = append(damaged.Files, more.Files...)
		}
	}
	return damaged
}
