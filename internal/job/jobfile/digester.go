// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"context"
	"crypto/sha256"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/volley-batch/volley/internal/data/environment"
	"github.com/volley-batch/volley/internal/data/litter"
	"github.com/volley-batch/volley/internal/job/project"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// digester reads the inputs and makes their volleyv1.Input messages.
type digester struct {
	*projectDir
	cache *digestCache
	// byContent is Provenance.by_content.
	byContent bool
	// placeUse says whether any input reads its task's index or the job's size.
	placeUse volleyv1.PlaceUse
}

// digest sets it.in. It hashes the file's content or, for a large file, its
// size and time.
func (d *digester) digest(ctx context.Context, it *inputItem) error {
	defer func() { sharding.EscapeNames(it.input) }()
	if in, err := d.nonFileInput(ctx, it); in != nil || err != nil {
		it.input = in
		return err
	}
	fact := "digest of "
	if d.byContent {
		fact = "digest and code of "
	}
	file, err := project.Remember(d.o.Cache, fact+it.name, it.abs, func() (hashedFile, error) { return d.hashFile(ctx, it) })
	if err != nil {
		return err
	}
	it.input = file.input(it.name, d.byContent)
	it.input.Link = filepath.ToSlash(it.link)
	it.input.Identity = it.identity
	if d.inPlace || it.kind == outsideFile || it.kind == linkedFile || file.info.Size() > d.o.FileBytes {
		it.input.External = it.abs
	}
	file.addPlaceUse(it.name, &d.placeUse)
	return nil
}

func (d *digester) hashFile(ctx context.Context, it *inputItem) (hashedFile, error) {
	info, err := d.files().Stat(it.abs)
	if err != nil {
		return hashedFile{}, err
	}
	if info.Size() <= d.o.FileBytes {
		return d.cache.hashWithCode(ctx, it.abs, info, d.byContent)
	}
	info = d.cache.stats.Renew(it.abs, info)
	f, err := os.Open(it.abs) // tasks will have to
	if err != nil {
		return hashedFile{}, err
	}
	return hashedFile{info: info, digest: sharding.LargeDigest(it.name, info)}, f.Close()
}

var emptyDigest = sha256.Sum256(nil)

// nonFileInput returns the Input of an item that is not a regular file, and nil
// for one that is.
func (d *digester) nonFileInput(ctx context.Context, it *inputItem) (*volleyv1.Input, error) {
	in := &volleyv1.Input{Path: it.name, Digest: emptyDigest[:]}
	switch it.kind {
	case emptyDirectory:
		info, err := os.Stat(it.abs)
		if err != nil {
			return nil, err
		}
		in.Directory, in.Mode = true, uint32(info.Mode().Perm())
	case directoryLink:
		in.Link = filepath.ToSlash(it.link)
	case packageEnvironment:
		if it.facts.summary == nil {
			return d.largeEnvironmentInput(it), nil
		}
		return d.environmentInput(ctx, it)
	case externalDirectory:
		isOutput := it.isOutput
		it.isOutput = func(file string) bool { return d.records.IsRecordData(file) || (isOutput != nil && isOutput(file)) }
		return externalInput(ctx, it)
	case outputLink:
		place, err := externalPlace(it.abs)
		if err != nil {
			return nil, err
		}
		sum := sha256.Sum256([]byte("volley output link 1\x00" + place))
		in.Directory, in.External, in.Digest = true, place, sum[:]
	case watchedDirectory:
		in.Directory, in.External, in.Size, in.Identity = true, it.abs, it.size, it.identity
	case repository:
		in.Directory, in.External = true, gitDir(d.dir)
	default:
		return nil, nil //nolint:nilnil // documented
	}
	return in, nil
}

// environmentInput returns the Input of an environment that is small enough to travel. It is not packed yet, and
// Loaded.UseEnvironmentsInPlace may spare it that.
func (d *digester) environmentInput(ctx context.Context, it *inputItem) (*volleyv1.Input, error) {
	s, err := it.facts.summary()
	if err != nil {
		return nil, err
	}
	it.identityBeforeMove, err = project.Remember(d.o.Cache, "identity before a move for "+d.dir, it.abs, func() ([]byte, error) {
		return environment.IdentityBeforeMove(ctx, d.dir, environmentCache(d.o), it.listing)
	})
	switch {
	case err != nil:
		return nil, err
	case d.inPlace:
		return environmentInPlace(it, s.Identity), nil
	case s.Digest == nil: // no coordinator has a blob with this digest, so the upload packs the environment, and corrects it
		return &volleyv1.Input{Path: it.name, Archive: true, Digest: s.Identity, Size: it.size, Identity: s.Identity}, nil
	default:
		return &volleyv1.Input{Path: it.name, Archive: true, Digest: s.Digest, Size: s.Size, Identity: s.Identity}, nil
	}
}

// environmentInPlace returns the Input of an environment to which tasks get a link.
func environmentInPlace(it *inputItem, identity []byte) *volleyv1.Input {
	return &volleyv1.Input{Path: it.name, Digest: identity, Size: it.size, Directory: true, External: it.abs}
}

// largeEnvironmentInput returns the Input of an environment that is used in
// place: copying it to a node would take too long, and each job would store it
// again.
func (d *digester) largeEnvironmentInput(it *inputItem) *volleyv1.Input {
	l := it.listing
	sum := sha256.Sum256(append([]byte("volley external environment 1\x00"+it.name+"\x00"), l.Fingerprint[:]...))
	return environmentInPlace(it, sum[:])
}

// externalInput returns the Input of an external directory. Its digest covers
// the names, sizes and times of the files other than litter, because there may be too much to
// read at every submission.
func externalInput(ctx context.Context, it *inputItem) (*volleyv1.Input, error) {
	place, err := externalPlace(it.abs)
	if err != nil {
		return nil, err
	}
	in := &volleyv1.Input{Path: it.name, Directory: true, External: place}
	sum := litter.NewFolderSum()
	sum.Add(false, "volley external directory 1\x00%s\x00", it.name)
	err = filepath.WalkDir(it.abs+string(filepath.Separator), func(path string, e fs.DirEntry, err error) error {
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil && e != nil && e.IsDir(): // lost+found, say: tasks cannot read it either
			return fs.SkipDir
		case err != nil:
			return err
		case slices.Contains(project.SkippedDirs, e.Name()) && e.IsDir():
			return fs.SkipDir
		case e.IsDir():
			return nil // its mtime changes whenever a file is created in it
		case it.isOutput != nil && it.isOutput(path):
			return nil
		}
		rel, err := filepath.Rel(it.abs, path)
		if err != nil {
			return err
		}
		isLitter := litter.IsIn(rel) && !slices.Contains(it.namedFiles, path)
		info, err := e.Info()
		if err != nil && isLitter {
			return nil // an editor has removed it meanwhile
		} else if err != nil {
			return err
		}
		if !isLitter {
			in.Size += info.Size()
		}
		sum.Add(isLitter, "%q %o %d %d\n", rel, info.Mode().Type(), info.Size(), info.ModTime().UnixNano())
		return nil
	})
	in.Digest = sum.Digest()
	it.identityWithLitter = sum.DigestWithLitter()
	return in, err
}

// externalPlace returns the target of a link, or the real path of a directory behind one.
func externalPlace(abs string) (string, error) {
	place, err := os.Readlink(abs)
	if err != nil {
		return filepath.EvalSymlinks(abs)
	}
	if !filepath.IsAbs(place) {
		place = filepath.Join(filepath.Dir(abs), place)
	}
	return filepath.Clean(place), nil
}

type contextReader struct {
	ctx context.Context //nolint:containedctx // lives for one copy
	r   io.Reader
}

func (r contextReader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.r.Read(p)
}
