// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/job/project"
	"github.com/volley-batch/volley/internal/job/pycode"
	"github.com/volley-batch/volley/internal/sys/filewriters"
	"github.com/volley-batch/volley/internal/sys/netfs"
	"github.com/volley-batch/volley/internal/sys/statcache"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// The statcache.Facts.Flags of a file. Its Mark is the secretsMark of the last secrets that were not found in it, and its
// PartDigest is the pycode.Digest of a Python file.
const (
	readsIndex = 1 << iota
	readsSize
	hasPrivateKey
	readsParams
	readsJobName
	// wasReadAsPython says that the PartDigest is known. Only jobs with Provenance.by_content pay for that.
	wasReadAsPython
)

const (
	// maxKeyBytes is the size of the largest file that is searched for a private key.
	maxKeyBytes = 8 << 10
	// readBytes is the size of one read. It is above maxKeyBytes, so a key comes in one piece.
	readBytes = 64 << 10
	// maxCodeBytes is the size of the largest Python file whose comments are told from its code.
	maxCodeBytes = 4 << 20
)

// digestCache reads each file of a project once for all questions about its content, and not at all while it is unchanged.
type digestCache struct {
	facts  *statcache.Cache
	buffer []byte
	// stats keeps an edit on another machine from passing for no change.
	stats netfs.Refresher
}

// openDigestCache returns the one cache that the jobs which are loaded together have for a folder.
func openDigestCache(o Options, dir string) *digestCache {
	return rememberFact(o.Cache, "digests", dir, func() *digestCache {
		facts := statcache.Open(o.CacheDir, dir)
		if o.Reread {
			facts.Clear()
		}
		return &digestCache{facts: facts}
	})
}

func (d *digestCache) save() { d.facts.Save() }

// hashedFile is a file as it was at one moment.
type hashedFile struct {
	info   fs.FileInfo
	digest []byte
	flags  uint32
	// codeDigest is nil unless it is Python.
	codeDigest []byte
}

func newHashedFile(info fs.FileInfo, facts statcache.Facts) hashedFile {
	f := hashedFile{info: info, digest: facts.Digest[:], flags: facts.Flags}
	if facts.PartDigest != [pycode.DigestSize]byte{} {
		f.codeDigest = facts.PartDigest[:]
	}
	return f
}

func (f hashedFile) input(name string, byContent bool) *volleyv1.Input {
	in := &volleyv1.Input{Path: name, Digest: f.digest, Size: f.info.Size(), Mode: uint32(f.info.Mode().Perm()), ModifiedMs: f.info.ModTime().UnixMilli()}
	if byContent {
		in.CodeDigest = f.codeDigest
	}
	return in
}

// hash returns the state of a file, of which info is a recent stat.
func (d *digestCache) hash(ctx context.Context, abs string, info fs.FileInfo) (hashedFile, error) {
	return d.hashWithCode(ctx, abs, info, false)
}

// hashWithCode is hash that, if byContent is set, also tells the code of a Python file from its comments.
func (d *digestCache) hashWithCode(ctx context.Context, abs string, info fs.FileInfo, byContent bool) (hashedFile, error) {
	info = d.stats.Renew(abs, info)
	isPython := byContent && filepath.Ext(abs) == ".py" && info.Size() <= maxCodeBytes
	if facts, ok := d.facts.Get(abs, statcache.StampOf(info)); ok && (!isPython || facts.Flags&wasReadAsPython != 0) {
		return newHashedFile(info, facts), nil
	}
	readAt := time.Now()
	f, err := openForReading(abs)
	if err != nil {
		return hashedFile{}, err
	}
	defer f.Close() // opened for reading
	if info, err = f.Stat(); err != nil {
		return hashedFile{}, err
	}
	hasWriter := filewriters.Exist(f)
	facts, err := d.scan(ctx, f, info.Size(), isPython)
	if err != nil {
		return hashedFile{}, err
	}
	if !hasWriter {
		d.facts.Put(abs, statcache.StampOf(info), readAt, facts)
	}
	return newHashedFile(info, facts), nil
}

// scan reads a file that should have size bytes.
func (d *digestCache) scan(ctx context.Context, f io.Reader, size int64, isPython bool) (facts statcache.Facts, _ error) {
	if d.buffer == nil {
		d.buffer = make([]byte, readBytes)
	}
	hash := sha256.New()
	var place sharding.PlaceScanner
	readers := []io.Writer{hash, &place}
	var python bytes.Buffer
	if isPython {
		readers = append(readers, &python)
	}
	n, err := io.CopyBuffer(io.MultiWriter(readers...), contextReader{ctx, io.LimitReader(f, size+1)}, d.buffer)
	if err != nil {
		return facts, err
	}
	if n != size {
		return facts, fmt.Errorf("it changed while being read: %d bytes, then %d", size, n)
	}
	hash.Sum(facts.Digest[:0])
	var use volleyv1.PlaceUse
	place.AddTo(&use)
	if use.GetIndex() {
		facts.Flags |= readsIndex
	}
	if use.GetSize() {
		facts.Flags |= readsSize
	}
	if use.GetParams() {
		facts.Flags |= readsParams
	}
	if use.GetJobName() {
		facts.Flags |= readsJobName
	}
	if isPython {
		facts.Flags |= wasReadAsPython
		facts.PartDigest = pycode.Digest(python.Bytes())
	}
	if size <= maxKeyBytes && bytes.Contains(d.buffer[:size], []byte("PRIVATE KEY-----")) {
		facts.Flags |= hasPrivateKey
	}
	return facts, nil
}

// docExtensions are those of documentation, which mentions task variables without reading them.
var docExtensions = []string{".md", ".rst"}

// addPlaceUse notes whether the file with that name reads its task's index or parameters, or the job's size or name.
func (f hashedFile) addPlaceUse(name string, use *volleyv1.PlaceUse) {
	if f.flags&(readsIndex|readsSize|readsParams|readsJobName) == 0 || slices.Contains(docExtensions, strings.ToLower(filepath.Ext(name))) {
		return
	}
	use.Index = use.GetIndex() || f.flags&readsIndex != 0
	use.Size = use.GetSize() || f.flags&readsSize != 0
	use.Params = use.GetParams() || f.flags&readsParams != 0
	use.JobName = use.GetJobName() || f.flags&readsJobName != 0
}

// secretFinder looks for the values of a job's secrets in files.
type secretFinder struct {
	digests *digestCache
	shared  project.Cache
	secrets []*volleyv1.Secret
	// mark stands for the values in the cache on disk. It has only 32 bits, so that it tells little about them.
	mark uint32
}

func newSecretFinder(o Options, dir string, secrets []*volleyv1.Secret) secretFinder {
	hash := sha256.New()
	for _, secret := range secrets {
		fmt.Fprintf(hash, "%q", secret.GetValue())
	}
	return secretFinder{digests: openDigestCache(o, dir), shared: o.Cache, secrets: secrets, mark: binary.BigEndian.Uint32(hash.Sum(nil)) | 1}
}

// find returns the name of a secret whose value is in a file, or "". info is a recent stat.
func (s secretFinder) find(ctx context.Context, abs string, info fs.FileInfo) string {
	if len(s.secrets) == 0 || info.Size() > maxSecretFileBytes {
		return ""
	}
	stamp := statcache.StampOf(info)
	if facts, _ := s.digests.facts.Get(abs, stamp); facts.Mark == s.mark {
		return ""
	}
	return rememberFact(s.shared, fmt.Sprint("secret ", s.mark), abs, func() string {
		_, _ = s.digests.hash(ctx, abs, info) // the mark needs an entry; the digester reports the error
		readAt := time.Now()
		name := secretIn(s.secrets, abs)
		if facts, ok := s.digests.facts.Get(abs, stamp); ok && name == "" {
			facts.Mark = s.mark
			s.digests.facts.Put(abs, stamp, readAt, facts)
		}
		return name
	})
}
