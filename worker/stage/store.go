// SPDX-License-Identifier: Apache-2.0

package stage

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/internal/sys/bootid"
	"github.com/volley-batch/volley/internal/sys/hostcache"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// ErrCorrupt reports content that does not have the digest of its name.
var ErrCorrupt = errors.New("content does not match its digest")

// Source streams the content of a blob to write, and blocks until all of it is written.
type Source func(ctx context.Context, digest []byte, write func([]byte) error) error

// Store keeps files by digest in one directory.
type Store struct {
	dir  string
	boot string // boot ID, a part of the names of unpacked archives
	// lasting is tried before dir. nil: there is none.
	lasting *lastingFiles
	local   LocalBlobs // nil: the coordinator is in another process

	mu        sync.Mutex
	fetching  map[string]chan struct{} // closed when that transfer has ended
	refCounts map[string]int           // references, by file name
	overdue   map[string]bool          // files that only a reference has saved from a Sweep

	transfers atomic.Int64 // that have succeeded
}

// Open opens the store in dir, which it makes when missing. What an earlier
// process left half-fetched is removed.
func Open(dir string) (*Store, error) {
	// Tasks of other users may enter but not list the directory, so they cannot find the inputs of other
	// jobs: a file's name is the digest of its content.
	err := os.MkdirAll(dir, 0o711)
	if err == nil {
		err = os.Chmod(dir, 0o711)
	}
	if err != nil {
		return nil, fmt.Errorf("open blob store: %w", err)
	}
	s := &Store{dir: dir, boot: bootSuffix(), fetching: make(map[string]chan struct{}), refCounts: make(map[string]int), overdue: make(map[string]bool)}
	if err := s.removeUnusable(); err != nil {
		return nil, fmt.Errorf("open blob store: %w", err)
	}
	return s, nil
}

// KeepIn makes the store put what it fetches into a cache that outlasts it, as far as there is room. It must be
// called before the first Fetch.
func (s *Store) KeepIn(cache *hostcache.Cache, log *slog.Logger) {
	s.lasting = &lastingFiles{cache: cache, log: log, held: map[string]heldContent{}}
}

// UseLocal makes the store take content from the coordinator in this process, as far as that has it. It must be called
// before the first Fetch.
func (s *Store) UseLocal(blobs LocalBlobs) { s.local = blobs }

// NeedsNoFetch reports whether projects copy an input straight from the blobs of UseLocal.
func (s *Store) NeedsNoFetch(in *volleyv1.Input) bool {
	isCopied := s.local != nil && hasStoredContent(in) && kindOf(in) == copied
	return isCopied && ValidateInput(in) == nil && hasContentOf(s.local, in)
}

// Reserve keeps what the cache has of the inputs from eviction until release is called. Fetch is cheaper meanwhile.
func (s *Store) Reserve(ctx context.Context, inputs []*volleyv1.Input) (release func()) {
	if s.lasting == nil {
		return func() {}
	}
	var names []string
	for _, in := range inputs {
		if IsFile(in) {
			name, _ := s.contentName(in)
			names = append(names, name)
		}
	}
	if err := s.lasting.cache.Hold(ctx, kindFiles, names...); err != nil {
		return func() {} // Fetch meets the error too
	}
	return func() { s.lasting.cache.Release(kindFiles, names...) }
}

// CacheDir is a directory in that of a store which the store leaves alone.
const CacheDir = "cache"

// partialMarker is in the names of files and directories that are not complete; also in atomicfile.Prefix.
const partialMarker = ".part"

// contentPattern matches what contentName returns. The store leaves entries with other names alone.
const contentPattern = `[0-9a-f]{64}(-[0-7]+|(\.\w+)?\.tree)`

var (
	contentNameRE = lazyregexp.New(`^` + contentPattern + `$`)
	// partialNameRE matches the names from addArchive and removeContent, and those of the first release's transfers.
	partialNameRE = lazyregexp.New(`^(\.part\d+|` + contentPattern + `\.part\d*)$`)
)

// ValidateInput checks one input, without regard to the others.
func ValidateInput(in *volleyv1.Input) error {
	p := filepath.FromSlash(in.GetPath())
	if !filepath.IsLocal(p) || filepath.Clean(p) == "." {
		return fmt.Errorf("input %q: the path leads out of the working directory", in.GetPath())
	}
	if ext := in.GetExternal(); ext != "" {
		if !filepath.IsAbs(ext) {
			return fmt.Errorf("input %q: external path %q is not absolute", in.GetPath(), ext)
		}
		return nil
	}
	if to := filepath.FromSlash(in.GetLink()); to != "" {
		if filepath.IsAbs(to) || !filepath.IsLocal(filepath.Join(filepath.Dir(p), to)) {
			return fmt.Errorf("input %q: it is a link to %q, which leads out of the working directory", in.GetPath(), in.GetLink())
		}
		return nil
	}
	if in.GetDirectory() {
		return nil
	}
	if len(in.GetDigest()) != sha256.Size {
		return fmt.Errorf("input %q: digest of %d bytes, want %d", in.GetPath(), len(in.GetDigest()), sha256.Size)
	}
	return nil
}

// contentName returns the name of an input's content in the store and, for an archive, the directory
// in it that tasks see. The mode is part of the name: the same content may be needed as a program and
// as data.
func (s *Store) contentName(in *volleyv1.Input) (file, inner string) {
	if in.GetArchive() {
		return s.unpackedName(in)
	}
	return fmt.Sprintf("%s-%o", hex.EncodeToString(in.GetDigest()), modeOf(in)), ""
}

// modeOf is the mode of a file in the store. Everybody may read it, because tasks of other users read
// large files there; they cannot list the directory, see Open.
func modeOf(in *volleyv1.Input) fs.FileMode { return readOnlyMode(fs.FileMode(in.GetMode())) }

// hasStoredContent says whether the content of an input is in the store.
func hasStoredContent(in *volleyv1.Input) bool {
	return in.GetExternal() == "" && in.GetLink() == "" && !in.GetDirectory()
}

// IsFile reports whether an input is a single file whose content comes from the coordinator.
func IsFile(in *volleyv1.Input) bool { return hasStoredContent(in) && !in.GetArchive() }

// UnknownSize is the Input.Size of a blob that is known only by its digest.
const UnknownSize = -1

// PathOf returns where the content of a file is after Fetch, also that by an earlier process.
func (s *Store) PathOf(in *volleyv1.Input) string {
	file, _ := s.contentName(in)
	return cmp.Or(s.lasting.pathOf(file), filepath.Join(s.dir, file))
}

// Fetch downloads an input unless it is in the store, and adds a reference to it. It returns the path of
// its content, or the target of a symbolic link. It blocks for the transfer.
func (s *Store) Fetch(ctx context.Context, in *volleyv1.Input, source Source) (string, error) {
	if err := ValidateInput(in); err != nil {
		return "", err
	}
	if ext := in.GetExternal(); ext != "" {
		_, err := os.Stat(ext)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return "", fmt.Errorf("input %q is read in place, but %s does not exist on this node: put it on a file system that all nodes share: %w", in.GetPath(), ext, fs.ErrNotExist)
		case err != nil:
			return "", fmt.Errorf("input %q is read in place: %w", in.GetPath(), err)
		}
		return ext, nil
	}
	if !hasStoredContent(in) {
		return filepath.FromSlash(in.GetLink()), nil
	}
	file, inner := s.contentName(in)
	endFetch, err := s.beginFetch(ctx, file)
	if err != nil {
		return "", fmt.Errorf("input %q: %w", in.GetPath(), err)
	}
	defer endFetch()
	path, err := s.provide(ctx, in, file, s.countTransfers(source))
	if err != nil {
		return "", errors.Join(fmt.Errorf("input %q: %w", in.GetPath(), err), s.Release([]*volleyv1.Input{in}))
	}
	return filepath.Join(path, inner), nil
}

// countTransfers returns source, which may be nil, with its successful calls counted.
func (s *Store) countTransfers(source Source) Source {
	if source == nil {
		return nil
	}
	return func(ctx context.Context, digest []byte, write func([]byte) error) error {
		err := source(ctx, digest, write)
		if err == nil {
			s.transfers.Add(1)
		}
		return err
	}
}

// errNotStored is what a Fetch without a source fails with.
var errNotStored = errors.New("the input has not been fetched")

// FetchIfStored is Fetch for a file whose content the store has. For any other input it adds no reference.
func (s *Store) FetchIfStored(ctx context.Context, in *volleyv1.Input) (path string, ok bool) {
	if !IsFile(in) {
		return "", false
	}
	path, err := s.Fetch(ctx, in, nil)
	return path, err == nil
}

// beginFetch waits until nobody else fetches a file, and adds a reference to it.
func (s *Store) beginFetch(ctx context.Context, file string) (end func(), _ error) {
	s.mu.Lock()
	for other := s.fetching[file]; other != nil; other = s.fetching[file] {
		s.mu.Unlock()
		select {
		case <-other:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		s.mu.Lock()
	}
	defer s.mu.Unlock()
	s.fetching[file] = make(chan struct{})
	s.refCounts[file]++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		close(s.fetching[file])
		delete(s.fetching, file)
	}, nil
}

// provide returns the path of an input's content, which it downloads if need be.
func (s *Store) provide(ctx context.Context, in *volleyv1.Input, file string, source Source) (path string, err error) {
	path = filepath.Join(s.dir, file)
	if checkContent(in, path) {
		return path, nil
	}
	if s.lasting != nil {
		if kept, err := s.lasting.provide(ctx, in, file, source); !errors.Is(err, errNotKept) {
			return kept, err
		}
	}
	if source == nil {
		return "", errNotStored
	}
	if os.Mkdir(s.dir, 0o711) == nil { // someone has deleted it
		_ = os.Chmod(s.dir, 0o711) // whatever the umask
	}
	switch {
	case hasContentOf(s.local, in):
		err = s.local.Read(in.GetDigest(), func(content Section) error { return s.addLocal(in, path, content) })
	case in.GetArchive():
		err = s.addArchive(path, func(parent string) error { return downloadArchive(ctx, in, parent, source) })
	default:
		err = fetchFile(ctx, in, path, source)
	}
	return path, err
}

// addLocal adds an input that tasks use at a path of its own.
func (s *Store) addLocal(in *volleyv1.Input, path string, content Section) error {
	defer s.transfers.Add(1)
	if !in.GetArchive() {
		return copyIntoStore(in, path, content)
	}
	return s.addArchive(path, func(parent string) error {
		dir, err := makeArchiveDir(in, parent)
		if err != nil {
			return err
		}
		return unpackArchive(dir, bufio.NewReaderSize(content.reader(), 256<<10))
	})
}

// copyAndVerify writes the content of an input to w, and returns ErrCorrupt if it does not match its
// digest.
func copyAndVerify(ctx context.Context, in *volleyv1.Input, w io.Writer, source Source) error {
	sum := sha256.New()
	var size int64
	err := source(ctx, in.GetDigest(), func(b []byte) error {
		if size += int64(len(b)); size > in.GetSize() && in.GetSize() != UnknownSize {
			return fmt.Errorf("%w: more than %d bytes", ErrCorrupt, in.GetSize())
		}
		_, err := io.MultiWriter(sum, w).Write(b)
		return err
	})
	if err != nil {
		return err
	}
	if got := sum.Sum(nil); string(got) != string(in.GetDigest()) {
		return fmt.Errorf("%w: got %x", ErrCorrupt, got)
	}
	return nil
}

// Release drops one reference to each input, and removes the files that have none left, except for those in
// the cache of KeepIn.
func (s *Store) Release(inputs []*volleyv1.Input) error { return s.release(inputs, false) }

// ReleaseToCache is Release for files that a later job may need. They stay until a Sweep, unless they would not have
// to travel again.
func (s *Store) ReleaseToCache(inputs []*volleyv1.Input) error {
	return s.release(inputs, s.local == nil)
}

func (s *Store) release(inputs []*volleyv1.Input, keep bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	for _, in := range inputs {
		if !hasStoredContent(in) || ValidateInput(in) != nil {
			continue
		}
		file, _ := s.contentName(in)
		if s.refCounts[file]--; s.refCounts[file] > 0 {
			continue
		}
		delete(s.refCounts, file)
		s.lasting.release(file)
		if keep && !s.overdue[file] {
			continue
		}
		delete(s.overdue, file)
		if err := s.removeContent(file); err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// Sweep removes files that no job uses and that were last changed before the
// given time. Those in use go with their last reference.
func (s *Store) Sweep(before time.Time) error {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return fmt.Errorf("sweep blob store: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	for _, e := range entries {
		info, err := e.Info()
		switch {
		case err != nil || !info.ModTime().Before(before):
		case !contentNameRE.MatchString(e.Name()):
		case s.refCounts[e.Name()] > 0:
			s.overdue[e.Name()] = true
		default:
			errs = append(errs, s.removeContent(e.Name()))
		}
	}
	return errors.Join(errs...)
}

// removeContent renames an unpacked archive first, so that the next process does not take half of it for the whole.
func (s *Store) removeContent(name string) error {
	path := filepath.Join(s.dir, name)
	if strings.HasSuffix(name, unpackedSuffix) {
		if err := os.Rename(path, path+partialMarker); err == nil {
			path += partialMarker
		}
	}
	return RemoveAll(path)
}

// Hold adds a reference to each input without fetching it, for a task that an earlier process has started.
func (s *Store) Hold(inputs []*volleyv1.Input) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, in := range inputs {
		if hasStoredContent(in) && ValidateInput(in) == nil {
			file, _ := s.contentName(in)
			s.refCounts[file]++
		}
	}
}

// Transfers returns how many files this process has added to the store.
func (s *Store) Transfers() int { return int(s.transfers.Load()) }

// UnusedTimes returns when the files that no job uses were fetched, ascending. See Sweep.
func (s *Store) UnusedTimes() (times []time.Time) {
	entries, _ := os.ReadDir(s.dir) // Sweep reports it
	s.mu.Lock()
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return s.refCounts[e.Name()] > 0 || !contentNameRE.MatchString(e.Name()) })
	s.mu.Unlock()
	for _, e := range entries {
		if info, err := e.Info(); err == nil {
			times = append(times, info.ModTime())
		}
	}
	slices.SortFunc(times, time.Time.Compare)
	return times
}

// unpackedSuffix ends the name of an unpacked archive in the store.
const unpackedSuffix = ".tree"

// unpackedName returns the name of an unpacked archive in the store, and the directory inside it. That
// directory keeps the input's name, because Node.js finds sibling packages only in one called
// node_modules. The name includes the boot ID: the files are not synced, so they must not be used after a
// power cut.
func (s *Store) unpackedName(in *volleyv1.Input) (name, dir string) {
	dir = filepath.Base(filepath.FromSlash(in.GetPath()))
	sum := sha256.Sum256(append(bytes.Clone(in.GetDigest()), dir...))
	return hex.EncodeToString(sum[:]) + s.boot + unpackedSuffix, dir
}

// bootSuffix is different after each start of the machine; empty: not known.
func bootSuffix() string {
	if id, _, ok := strings.Cut(bootid.Read(), "-"); ok {
		return "." + id
	}
	return ""
}

// removeUnusable removes what is not complete, and the archives that were unpacked in an earlier boot.
func (s *Store) removeUnusable() error {
	entries, err := os.ReadDir(s.dir)
	for _, e := range entries {
		name := e.Name()
		isPartial := strings.Contains(name, partialMarker) && (atomicfile.IsTemporary(name) || partialNameRE.MatchString(name))
		isArchive := strings.HasSuffix(name, unpackedSuffix) && contentNameRE.MatchString(name)
		if isPartial || (isArchive && !strings.HasSuffix(name, s.boot+unpackedSuffix)) {
			err = errors.Join(err, RemoveAll(filepath.Join(s.dir, name)))
		}
	}
	return err
}

// addArchive has unpack fill a new directory, which then gets the path.
func (s *Store) addArchive(path string, unpack func(parent string) error) (err error) {
	part, err := os.MkdirTemp(s.dir, partialMarker)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, RemoveAll(part))
		}
	}()
	if err := unpack(part); err != nil {
		return err
	}
	return os.Rename(part, path)
}

// makeArchiveDir makes the directory in parent that is named like the input.
func makeArchiveDir(in *volleyv1.Input, parent string) (string, error) {
	dir := filepath.Join(parent, filepath.Base(filepath.FromSlash(in.GetPath())))
	return dir, cmp.Or(os.MkdirAll(dir, 0o755), os.Chmod(dir, 0o755), os.Chmod(parent, 0o755))
}

// downloadArchive unpacks an archive into a directory of parent while it is downloaded.
func downloadArchive(ctx context.Context, in *volleyv1.Input, parent string, source Source) error {
	dir, err := makeArchiveDir(in, parent)
	if err != nil {
		return err
	}
	r, w := io.Pipe()
	unpacked := make(chan error, 1)
	go func() {
		err := unpackArchive(dir, r)
		r.CloseWithError(err)
		unpacked <- err
	}()
	err = copyAndVerify(ctx, in, w, source)
	_ = w.CloseWithError(err) // it never fails
	if uerr := <-unpacked; uerr != nil && (err == nil || errors.Is(err, uerr)) {
		return uerr
	}
	return err
}
