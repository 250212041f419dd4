// SPDX-License-Identifier: Apache-2.0

package imagestore

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/image/imagespec"
	"github.com/volley-batch/volley/internal/sys/atomicfile"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/diskspace"
)

// In the directory of an image, which is named by its id.
const (
	rootDir = "rootfs"
	// recordFile holds a record. Its modification time is the last use of the image.
	recordFile = "image.json"
)

const (
	// failureMemory is how long a job gets its last error again, in place of another pull.
	failureMemory = 30 * time.Second
	// failureShown is how long Status lists a failure.
	failureShown = 10 * time.Minute
	// defaultMinFreeBytes leaves the worker room for its reports and the output of tasks.
	defaultMinFreeBytes = 64 << 20
)

// errorPrefix is how AWS Batch begins the reason, which retry rules match.
const errorPrefix = "CannotPullContainerError: "

// Errors of Remove and Export.
var (
	ErrNotFound = errors.New("the node does not have the image")
	ErrInUse    = errors.New("the image is in use")
)

var errClosed = errors.New("the worker is shutting down")

// Locator is called while an image is WAITING. It returns what a peer's Export
// writes and the image's size there, or nil: the node pulls the image. After an
// error or a broken copy it is asked again, with that error; after three, the node
// pulls. ctx ends with the copy, and the reader may be closed during a Read.
type Locator func(ctx context.Context, id string, failed error) (io.ReadCloser, int64, error)

// Options configure a Store.
type Options struct {
	// Dir belongs to the store. It is created.
	Dir string
	// MaxBytes is the space above which images that nobody holds are deleted. A
	// single image stays, whatever its size. 0: a fifth of the disk.
	MaxBytes int64
	// MinFreeBytes is what an image must leave free on the disk. 0: 64 MiB. Negative: nothing.
	MinFreeBytes int64
	Logger       *slog.Logger
	// OpenBlob reads a blob of the coordinator by its SHA-256. It is called again
	// if its reader fails, but not if it fails itself. The reader may be closed during a Read.
	OpenBlob func(ctx context.Context, digest []byte) (io.ReadCloser, error)
	// Locate is nil if every image is pulled.
	Locate Locator
	// OnChange is called when Status has changed, for progress once a second. Calls
	// may overlap. It may call Status, and must not block.
	OnChange func()
}

// record is what the next process is told about an image.
type record struct {
	Name      string `json:"name"`
	Digest    string `json:"digest"`
	DiskBytes int64  `json:"diskBytes"`
}

// failure is what a job was last told.
type failure struct {
	err error
	at  time.Time
}

// Store keeps the images of a node.
type Store struct {
	options Options
	space   *space
	// ctx ends with Close, which waits for the background.
	ctx        context.Context
	cancel     context.CancelFunc
	background sync.WaitGroup

	// deleting is held for reading, before renaming, until the files of an image are gone.
	deleting sync.RWMutex
	// renaming is held, before mu, while a directory gets or loses the name of an image.
	renaming sync.Mutex

	// mu is never held across a system call.
	mu       sync.Mutex
	entries  map[string]*entry
	failures map[request]failure
	// fetched says that this process has added an image, and so may delete some.
	fetched bool
}

// Image is an unpacked image, which stays until Release.
type Image struct {
	// Root is the absolute directory with its files. Nobody may change them.
	Root    string
	Variant *volleyv1.ImageVariant

	release func()
}

// Release lets the store delete the image. It does not block, and may be called again.
func (i *Image) Release() { i.release() }

// Open finds the images in a directory, and removes what a killed process has left unfinished.
func Open(o Options) (*Store, error) {
	s, err := open(o)
	if err != nil {
		return nil, fmt.Errorf("open the store of images: %w", err)
	}
	return s, nil
}

func open(o Options) (_ *Store, err error) {
	if o.Dir, err = filepath.Abs(o.Dir); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(o.Dir, 0o700); err != nil {
		return nil, err
	}
	// Images must have the worker's own group, the only one that a task's user namespace has: an overlay cannot
	// copy up files of another. Chmod clears an inherited setgid bit. With the mount option grpid, files get the
	// group of their directory even so (ext4(5), xfs(5)). A file system without owners may refuse Chown.
	_ = os.Chown(o.Dir, -1, os.Getegid())
	if err := os.Chmod(o.Dir, 0o700); err != nil {
		return nil, err
	}
	if o.MaxBytes <= 0 {
		var disk syscall.Statfs_t
		if err := syscall.Statfs(o.Dir, &disk); err != nil {
			return nil, err
		}
		o.MaxBytes = int64(disk.Blocks) * int64(disk.Bsize) / 5 //nolint:unconvert // the types differ from system to system
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.OnChange == nil {
		o.OnChange = func() {}
	}
	s := &Store{options: o, entries: map[string]*entry{}, failures: map[request]failure{}}
	s.space = &space{
		dir: o.Dir, minFreeBytes: max(0, cmp.Or(o.MinFreeBytes, defaultMinFreeBytes)), stat: diskspace.Stat,
		evict: func() bool { return s.evict(s.leastRecentlyUsed) }, evictable: s.evictableBytes,
	}
	names, err := os.ReadDir(o.Dir)
	if err != nil {
		return nil, err
	}
	for _, d := range names {
		if atomicfile.IsTemporary(d.Name()) {
			s.removeTree(s.path(d.Name()))
		} else if _, err := imagespec.ParseDigest("sha256:" + d.Name()); err == nil && d.IsDir() {
			s.load(d.Name())
		}
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s, nil
}

// load adds an image of an earlier process.
func (s *Store) load(id string) {
	if _, err := os.Stat(s.path(id, rootDir)); errors.Is(err, fs.ErrNotExist) {
		// Somebody has made room by hand, or it is a user's folder that is named by a digest.
		os.Remove(s.path(id, recordFile))
		os.Remove(s.path(id))
		return
	}
	e := &entry{store: s, id: id, state: volleyv1.NodeImageState_NODE_IMAGE_STATE_READY, usedAt: time.Unix(0, 0)}
	var r record
	text, err := os.ReadFile(s.path(id, recordFile))
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil {
		s.options.Logger.Warn("the name and size of an image are lost", "id", id, "error", err)
	} else if info, err := os.Stat(s.path(id, recordFile)); err == nil {
		e.usedAt = info.ModTime()
	}
	e.name, e.digest, e.diskBytes = r.Name, r.Digest, r.DiskBytes
	s.entries[id] = e
}

func (s *Store) path(names ...string) string {
	return filepath.Join(s.options.Dir, filepath.Join(names...))
}

// partPath returns a new name for a directory that Open would remove.
func (s *Store) partPath() string { return s.path(atomicfile.Prefix + rand.Text()) }

func (s *Store) removeTree(dir string) {
	if err := os.RemoveAll(dir); err != nil {
		s.options.Logger.Warn("files of an image cannot be deleted", "error", err)
	}
}

// Close ends all transfers, and waits until their files are removed. Ready images stay.
func (s *Store) Close() {
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.background.Wait()
}

// Acquire holds the variant of an image for this machine. If that is present, it
// returns at once, even if ctx has ended. Otherwise callers share one transfer, which
// ends when the last of them leaves. login is from image.Login, or empty for the worker's own.
//
// A failure is repeated for 30 seconds to callers with the same img pointer, so the
// tasks of a job should share one. Errors begin with "CannotPullContainerError: ".
func (s *Store) Acquire(ctx context.Context, img *volleyv1.Image, login string) (*Image, error) {
	held, err := s.acquire(ctx, request{img, login})
	if err != nil {
		return nil, fmt.Errorf("%s%s: %w", errorPrefix, img.GetName(), err)
	}
	return held, nil
}

func (s *Store) acquire(ctx context.Context, r request) (*Image, error) {
	if err := imagespec.Validate(r.image); err != nil {
		return nil, err
	}
	const platform = "linux/" + runtime.GOARCH
	variant := imagespec.Variant(r.image, platform)
	if variant == nil {
		return nil, fmt.Errorf("it is for %s, and this node is %s", strings.Join(imagespec.Platforms(r.image), ", "), platform)
	}
	for {
		e, ready, err := s.hold(ctx, r, variant)
		if err != nil {
			return nil, err
		}
		if !ready {
			select {
			case <-e.done:
			case <-ctx.Done():
				s.release(e)
				return nil, context.Cause(ctx)
			}
		}
		if s.use(e, r) {
			return &Image{Root: s.path(e.id, rootDir), Variant: variant, release: sync.OnceFunc(func() {
				s.use(e, r)
				s.release(e)
			})}, nil
		}
		s.release(e)
		// The next round gives the error, or tries this caller's own registry and login.
	}
}

// hold counts a caller to the entry of an image, and starts the transfer if there is none.
func (s *Store) hold(ctx context.Context, r request, variant *volleyv1.ImageVariant) (e *entry, ready bool, err error) {
	id := imagespec.ID(variant)
	s.mu.Lock()
	defer s.mu.Unlock()
	e = s.entries[id]
	if e == nil || !e.ready() {
		if f, ok := s.failures[r]; ok && time.Since(f.at) < failureMemory {
			return nil, false, f.err
		}
		if s.ctx.Err() != nil {
			return nil, false, errClosed
		}
		if ctx.Err() != nil {
			return nil, false, context.Cause(ctx)
		}
	}
	if e == nil || e.failed() {
		e = &entry{
			store: s, id: id, name: r.image.GetName(), digest: r.image.GetDigest(), request: r,
			state: volleyv1.NodeImageState_NODE_IMAGE_STATE_WAITING, wantedAt: time.Now(), done: make(chan struct{}),
		}
		if s.options.Locate == nil {
			e.state = volleyv1.NodeImageState_NODE_IMAGE_STATE_PULLING
		}
		ctx, cancel := context.WithCancel(s.ctx)
		e.cancel, s.entries[id] = cancel, e
		s.background.Go(func() { s.fetch(ctx, e, variant) })
	}
	e.holds++
	return e, e.ready(), nil
}

// use notes a use of an image, if it is ready. Otherwise it notes the failure for a
// caller that would have pulled from the same place.
func (s *Store) use(e *entry, r request) (ready bool) {
	s.mu.Lock()
	if ready = e.ready(); !ready {
		if r.login == e.request.login && r.image.GetRepository() == e.request.image.GetRepository() {
			maps.DeleteFunc(s.failures, func(_ request, f failure) bool { return time.Since(f.at) >= failureMemory })
			s.failures[r] = failure{e.err, time.Now()}
		}
		s.mu.Unlock()
		return false
	}
	changed := e.holds == 1 || e.name != r.image.GetName()
	e.name, e.digest, e.usedAt = r.image.GetName(), r.image.GetDigest(), time.Now()
	s.mu.Unlock()
	if changed {
		s.options.OnChange()
	}
	return true
}

// release ends a hold. The last one ends a transfer, or lets the image be deleted.
func (s *Store) release(e *entry) {
	s.mu.Lock()
	e.holds--
	changed := e.holds == 0 && !e.failed()
	switch usedAt := e.usedAt; {
	case !changed:
	case !e.ready():
		e.cancel()
		delete(s.entries, e.id)
	case s.ctx.Err() == nil:
		s.background.Go(func() {
			// Only the order of deletion after a restart depends on it.
			_ = os.Chtimes(s.path(e.id, recordFile), usedAt, usedAt)
			s.trim()
		})
	}
	s.mu.Unlock()
	if changed {
		s.options.OnChange()
	}
}

// fetch makes an entry ready or failed.
func (s *Store) fetch(ctx context.Context, e *entry, variant *volleyv1.ImageVariant) {
	defer e.cancel()
	name := e.request.image.GetName()
	t := &transfer{options: &s.options, space: s.space, progress: e, request: e.request, variant: variant, dir: s.partPath()}
	size, err := s.build(ctx, t)
	if err == nil {
		err = s.commit(e, t.dir, size)
	}
	if err != nil {
		s.removeTree(t.dir)
		if ctx.Err() == nil {
			s.options.Logger.Warn("an image cannot be pulled", "image", name, "error", err)
		}
		s.mu.Lock()
		e.state, e.err, e.failedAt = volleyv1.NodeImageState_NODE_IMAGE_STATE_FAILED, s.explain(err), time.Now()
		s.mu.Unlock()
	} else {
		s.options.Logger.Info("an image is ready", "image", name, "disk_bytes", size, "took", time.Since(e.wantedAt))
	}
	close(e.done)
	s.options.OnChange()
	s.trim()
}

func (s *Store) explain(err error) error {
	if s.ctx.Err() != nil {
		return errClosed
	}
	if full, ok := errors.AsType[*fullError](err); ok {
		return fmt.Errorf("no space left on the disk of %s: %w", s.options.Dir, full)
	}
	if isDiskFull(err) {
		return fmt.Errorf("no space left on the disk of %s", s.options.Dir)
	}
	return err
}

// build fills the directory of a transfer durably, and returns its size in bytes.
func (s *Store) build(ctx context.Context, t *transfer) (int64, error) {
	if err := os.Mkdir(t.dir, 0o755); err != nil {
		return 0, err
	}
	// Opened first: syncTree reports the writes that have failed since then.
	dir, err := os.Open(t.dir)
	if err != nil {
		return 0, err
	}
	defer dir.Close()
	size, err := t.run(ctx)
	if err != nil {
		return 0, err
	}
	text, err := json.Marshal(record{t.request.image.GetName(), t.request.image.GetDigest(), size})
	if err == nil {
		err = os.WriteFile(filepath.Join(t.dir, recordFile), text, 0o600)
	}
	if err != nil {
		return 0, err
	}
	return size, syncTree(dir)
}

// commit gives a complete directory the name of its image, unless all callers have left.
func (s *Store) commit(e *entry, dir string, size int64) error {
	s.renaming.Lock()
	defer s.renaming.Unlock()
	if err := os.Rename(dir, s.path(e.id)); err != nil {
		return err
	}
	err := atomicfile.SyncPath(s.options.Dir)
	s.mu.Lock()
	if err == nil && s.entries[e.id] != e {
		err = context.Canceled
	}
	if err == nil {
		e.state, e.diskBytes, e.usedAt, e.err, s.fetched = volleyv1.NodeImageState_NODE_IMAGE_STATE_READY, size, time.Now(), nil, true
	}
	s.mu.Unlock()
	if err != nil {
		return errors.Join(err, os.Rename(s.path(e.id), dir), atomicfile.SyncPath(s.options.Dir))
	}
	return nil
}

// trim deletes images until the store is within its bound.
func (s *Store) trim() {
	overBound := func() *entry {
		var total, count int64
		for _, e := range s.entries {
			if e.ready() {
				total, count = total+e.diskBytes, count+1
			}
		}
		// One image that is larger than the bound would be pulled for each job.
		if !s.fetched || total <= s.options.MaxBytes || count == 1 {
			return nil
		}
		return s.leastRecentlyUsed()
	}
	for again := true; again; {
		again = s.evict(overBound)
	}
}

// leastRecentlyUsed returns a ready image that nobody holds, or nil. The caller holds mu.
func (s *Store) leastRecentlyUsed() (oldest *entry) {
	for _, e := range s.entries {
		if e.ready() && e.holds == 0 && (oldest == nil || e.usedAt.Before(oldest.usedAt)) {
			oldest = e
		}
	}
	return oldest
}

// evictableBytes waits for deletions that are under way, and returns the space of the images that nobody holds.
func (s *Store) evictableBytes() (total int64) {
	s.deleting.Lock()
	defer s.deleting.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.entries {
		if e.ready() && e.holds == 0 {
			total += e.diskBytes
		}
	}
	return total
}

// EvictOldest deletes the least recently used image that nobody holds, and reports whether there was one.
func (s *Store) EvictOldest() bool { return s.evict(s.leastRecentlyUsed) }

// evict deletes the image that choose returns, and reports whether it has.
func (s *Store) evict(choose func() *entry) bool {
	e, err := s.delete(choose)
	if err != nil {
		s.options.Logger.Warn("an image cannot be deleted", "id", e.id, "error", err)
	} else if e != nil {
		s.options.Logger.Info("an unused image was deleted to make room", "image", e.name, "disk_bytes", e.diskBytes)
	}
	return e != nil && err == nil
}

// delete deletes the ready image that choose returns, if any. choose is called with mu held.
func (s *Store) delete(choose func() *entry) (*entry, error) {
	s.deleting.RLock()
	defer s.deleting.RUnlock()
	s.renaming.Lock()
	s.mu.Lock()
	e := choose()
	if e == nil {
		s.mu.Unlock()
		s.renaming.Unlock()
		return nil, nil
	}
	delete(s.entries, e.id)
	s.mu.Unlock()
	part := s.partPath()
	err := os.Rename(s.path(e.id), part)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		// A new transfer could not take its name.
		s.mu.Lock()
		if s.entries[e.id] == nil {
			s.entries[e.id] = e
		}
		s.mu.Unlock()
		s.renaming.Unlock()
		return e, err
	}
	s.renaming.Unlock()
	s.options.OnChange()
	// The name must be gone for good before the first file is.
	if err := atomicfile.SyncPath(s.options.Dir); err != nil {
		return e, err
	}
	return e, os.RemoveAll(part)
}

// Remove deletes an image, or forgets its failure. It blocks on the disk.
// ErrInUse: it is held, or on its way.
func (s *Store) Remove(id string) error {
	var refusal error
	e, err := s.delete(func() *entry {
		switch e := s.entries[id]; {
		case e == nil:
			refusal = ErrNotFound
		case e.failed():
			delete(s.entries, id)
		case e.holds > 0:
			refusal = ErrInUse
		default:
			return e
		}
		return nil
	})
	if e == nil && refusal == nil {
		s.options.OnChange()
	}
	return cmp.Or(refusal, err)
}

// Status lists the images by id: those that are ready, on their way, or have failed lately.
func (s *Store) Status() *volleyv1.NodeImages {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.entries, func(_ string, e *entry) bool { return e.failed() && time.Since(e.failedAt) >= failureShown })
	status := &volleyv1.NodeImages{MaxBytes: s.options.MaxBytes}
	for _, id := range slices.Sorted(maps.Keys(s.entries)) {
		status.Images = append(status.Images, s.entries[id].status())
	}
	return status
}

// Export writes the files of a ready image for a peer: one tar archive, followed
// by a checksum. The image is held meanwhile.
func (s *Store) Export(ctx context.Context, id string, w io.Writer) error {
	s.mu.Lock()
	e := s.entries[id]
	if e == nil || !e.ready() {
		s.mu.Unlock()
		return ErrNotFound
	}
	e.holds++
	s.mu.Unlock()
	defer s.release(e)
	return export(ctx, id, s.path(id, rootDir), w)
}
