// SPDX-License-Identifier: Apache-2.0

package outputfiles

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/data/filelist"
	"github.com/volley-batch/volley/internal/job/outputpaths"
	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// filesAtOnce is how many files of one result, or groups of small ones, are saved at a time.
	filesAtOnce = 4
	// The pause before another try to store a file doubles from firstPause to maxPause.
	firstPause = 100 * time.Millisecond
	maxPause   = 30 * time.Second
	// sampleBytes is how much of a file must be read before its speed says anything.
	sampleBytes = 64 << 20
)

// ErrInterrupted says that the task was stopped, or the worker leaves, before its outputs were stored.
var ErrInterrupted = errors.New("stopped while its outputs were being saved")

var errChanged = errors.New("the file has changed since it was stored")

// Saver saves the outputs of one task, or of its records. It is safe for concurrent use.
type Saver struct {
	Put PutFunc
	// IsLocal says that the coordinator is in this process. Put then computes the digests while it copies.
	IsLocal bool
	// Stopped ends the waiting for the coordinator.
	Stopped <-chan struct{}
	// Grace is how long saving may go on after Stopped. A file that would take longer is given up at once. 0: no bound.
	Grace time.Duration
	// CheckTo returns why this node cannot copy to the job's `to`.
	CheckTo func() error
	Log     *slog.Logger
	// SkipMissing leaves out named files that do not exist, instead of failing.
	SkipMissing bool

	warning atomic.Pointer[volleyv1.Finding]
	// copyFailed spares the other records of the task the wait for a server that is away.
	copyFailed atomic.Bool
}

// Warning says what was left out or not copied; nil: nothing.
func (s *Saver) Warning() *volleyv1.Finding { return s.warning.Load() }

// Save stores and copies the outputs of one result, and returns them sorted by name. Nothing is copied unless all
// are stored. S3 is written with the client of ctx.
func (s *Saver) Save(ctx context.Context, dir *Dir, paths outputpaths.Paths) ([]*volleyv1.OutputFile, error) {
	return s.saveSome(ctx, dir, paths, nil)
}

// saveSome is Save without the files in unsaved.
func (s *Saver) saveSome(ctx context.Context, dir *Dir, paths outputpaths.Paths, unsaved map[string]bool) ([]*volleyv1.OutputFile, error) {
	start, err := dir.open()
	if errors.Is(err, fs.ErrNotExist) { // the process has left nothing
		if i := slices.IndexFunc(paths.Names, func(n outputpaths.Name) bool { return n.Glob == "" }); i >= 0 && !s.SkipMissing {
			return nil, missingError(paths.Names[i].Path)
		}
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the outputs: %w", err)
	}
	defer start.Close() //nolint:errcheck // only read
	root, user := tree{root: start, paths: dir.startPaths()}, dir.User()
	found, err := s.findFiles(root, user, paths)
	if err != nil {
		return nil, err
	}
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(found)), func(name string) bool { return unsaved[name] })
	files := make([]*volleyv1.OutputFile, len(names))
	sources := make([]*source, len(names))
	for i, name := range names {
		files[i] = &volleyv1.OutputFile{Name: name, Size: found[name].Size(), Mode: uint32(found[name].Mode().Perm()), Digest: make([]byte, sha256.Size)}
		sources[i] = &source{OutputFile: files[i]}
	}
	if len(filelist.Prepend(files, nil)) > filelist.MaxBytes {
		return nil, filelist.ErrTooMany
	}
	if err := runForEach(ctx, groupSources(sources), func(ctx context.Context, group []*source) error {
		return s.storeSources(ctx, root, user, group)
	}); err != nil {
		return nil, err
	}
	if len(names) > 0 && paths.Destination(names[0]) != "" && !s.copyFailed.Load() {
		if err = s.CheckTo(); err == nil {
			err = runForEach(ctx, sources, func(ctx context.Context, src *source) error {
				return useFile(root, user, src, func(*os.File) error { return s.copyFile(ctx, src, user, paths.Destination(src.GetName())) })
			})
		}
		if err != nil && ctx.Err() != nil && !s.isStopped() {
			return nil, ErrInterrupted // the next worker process copies them
		}
		s.warnOfCopy(err)
	}
	dir.MarkSaved(names...)
	return files, nil
}

func (s *Saver) findFiles(root tree, user User, paths outputpaths.Paths) (map[string]fs.FileInfo, error) {
	f := finder{root: root, skipMissing: s.SkipMissing, files: map[string]fs.FileInfo{}, warn: func(w *volleyv1.Finding) { s.warning.CompareAndSwap(nil, w) }}
	err := runAs(user, func() error {
		for _, name := range paths.Names {
			if err := f.addName(name); err != nil {
				return err
			}
		}
		return nil
	})
	return f.files, err
}

// runForEach calls do for several items at a time, until there is an error, which ends the other calls.
func runForEach[T any](ctx context.Context, items []T, do func(context.Context, T) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(filesAtOnce)
	for _, item := range items {
		group.Go(func() error {
			if ctx.Err() != nil {
				return ErrInterrupted
			}
			return do(ctx, item)
		})
	}
	return group.Wait()
}

// useFile opens an output as the content of src, until use returns.
func useFile(root tree, user User, src *source, use func(*os.File) error) error {
	var f *os.File
	if err := runAs(user, func() (err error) {
		f, err = root.Open(src.GetName(), syscall.O_NONBLOCK) // it may be a pipe
		return err
	}); err != nil {
		return fmt.Errorf("read the outputs: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nameOutput(src, err)
	}
	if !info.Mode().IsRegular() {
		return nameOutput(src, errors.New("it is not a regular file"))
	}
	src.content = f
	return use(f)
}

// nameOutput says which output an error is about. err may be nil.
func nameOutput(src *source, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("the output %s: %w", src.GetName(), err)
}

func (s *Saver) isStopped() bool {
	select {
	case <-s.Stopped:
		return true
	default:
		return false
	}
}

// newReader returns a reader that ends with ctx. It also ends after a stop if workBytes, at the speed of its reading,
// would outlast the grace period.
func (s *Saver) newReader(ctx context.Context, src *source, workBytes int64) *sourceReader {
	began := time.Now()
	return newSourceReader(src.content, src.GetSize(), func(done int64) bool {
		secondsLeft := time.Since(began).Seconds() * float64(workBytes-done) / float64(max(done, sampleBytes))
		isTooSlow := s.Grace > 0 && secondsLeft > s.Grace.Seconds()
		return ctx.Err() != nil || (isTooSlow && s.isStopped())
	})
}

// storeSources stores one result of groupSources.
func (s *Saver) storeSources(ctx context.Context, root tree, user User, group []*source) error {
	if group[0].GetSize() < smallBytes {
		return s.storeSmall(ctx, root, user, group)
	}
	return useFile(root, user, group[0], func(f *os.File) error { return nameOutput(group[0], s.storeLarge(ctx, f, group[0])) })
}

// storeSmall stores a group from memory, so that it needs no open files.
func (s *Saver) storeSmall(ctx context.Context, root tree, user User, group []*source) error {
	for _, src := range group {
		content := make([]byte, src.GetSize())
		if err := useFile(root, user, src, func(*os.File) error {
			_, err := io.ReadFull(s.newReader(ctx, src, 0), content)
			return nameOutput(src, err)
		}); err != nil {
			return err
		}
		src.content = bytes.NewReader(content)
	}
	err := s.storeGroup(ctx, group)
	for _, src := range group {
		src.content = nil
	}
	return nameOutput(group[0], err)
}

// storeLarge refuses a file whose stored bytes were overwritten meanwhile. One that has only grown, like a log, is kept.
func (s *Saver) storeLarge(ctx context.Context, f *os.File, src *source) error {
	before, err := f.Stat()
	if err != nil {
		return err
	}
	if err := s.storeGroup(ctx, []*source{src}); err != nil {
		return err
	}
	after, err := f.Stat()
	if err != nil || after.ModTime().Equal(before.ModTime()) {
		return err
	}
	err = s.copyStored(ctx, io.Discard, src)
	if errors.Is(err, errChanged) {
		return errors.New("it was still being written")
	}
	return err
}

// hashSource sets the digest of a file that is then read again, to be sent.
func (s *Saver) hashSource(ctx context.Context, src *source) error {
	hash := sha256.New()
	content := s.newReader(ctx, src, 2*src.GetSize())
	_, err := io.Copy(hash, content)
	src.Digest = hash.Sum(nil)
	src.checksum = content.checksum.Sum32()
	return err
}

// putGroup is one try of storeGroup.
func (s *Saver) putGroup(ctx context.Context, group []*source) error {
	files := make([]File, len(group))
	readers := make([]*sourceReader, len(group))
	for i, src := range group {
		if s.IsLocal {
			readers[i] = s.newReader(ctx, src, src.GetSize())
		} else {
			readers[i] = s.newReader(ctx, src, 0) // hashSource has judged the time
			files[i].Digest = src.GetDigest()
		}
		files[i].Name = src.GetName()
		files[i].Size = src.GetSize()
		files[i].Content = readers[i]
	}
	err := s.Put(ctx, files)
	for i, src := range group {
		if readers[i].err != nil {
			return readers[i].err
		}
		if s.IsLocal {
			src.Digest = files[i].Digest
			src.checksum = readers[i].checksum.Sum32()
		}
	}
	return err
}

// storeGroup sets the digests, and tries until the coordinator has the content, or refuses it for good.
func (s *Saver) storeGroup(ctx context.Context, group []*source) error {
	for i := 0; i < len(group) && !s.IsLocal; i++ {
		if err := s.hashSource(ctx, group[i]); err != nil {
			return err
		}
	}
	for backoff := clock.NewBackoff(firstPause, maxPause); ; {
		err := s.putGroup(ctx, group)
		switch answer, isOfCall := status.FromError(err); {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return ErrInterrupted
		case !isOfCall:
			return err
		case answer.Code() == codes.InvalidArgument:
			return fmt.Errorf("it is too large, or was still being written: %s", answer.Message())
		case backoff.IsFirst():
			s.Log.Warn("cannot store an output; its task waits and tries again", "file", group[0].GetName(), "error", answer.Message())
		}
		select {
		case <-time.After(backoff.Next()):
		case <-s.Stopped:
			return ErrInterrupted
		case <-ctx.Done():
			return ErrInterrupted
		}
	}
}

// copyStored writes a file, and returns errChanged at the end if it is not what was stored.
func (s *Saver) copyStored(ctx context.Context, w io.Writer, src *source) error {
	content := s.newReader(ctx, src, 0)
	_, err := io.Copy(w, content)
	if err == nil && content.checksum.Sum32() != src.checksum {
		return errChanged
	}
	return err
}

func (s *Saver) copyFile(ctx context.Context, src *source, user User, to string) error {
	if destination.IsURL(to) {
		user = User{} // the credentials decide
	}
	return runAs(user, func() error {
		if user.OfSlot {
			if err := destination.MakeSharedFolder(filepath.Dir(to), true); err != nil {
				return err
			}
		}
		// Another node may be switched off after its task, with what it has not yet written to a shared file system.
		options := destination.Options{Mode: fs.FileMode(src.GetMode()), Digest: src.GetDigest(), NoSync: s.IsLocal && src.GetSize() < smallBytes}
		return destination.Write(ctx, to, options, func(w io.Writer) error { return s.copyStored(ctx, w, src) })
	})
}

// warnOfCopy notes why a copy has failed. err may be nil.
func (s *Saver) warnOfCopy(err error) {
	if err == nil {
		return
	}
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		err = e.Err // so that it is one warning for all tasks
	}
	s.copyFailed.Store(true)
	s.warning.Store(finding.OutputsNotCopied.New("outputs.to", outputpaths.NotCopied+err.Error()))
}
