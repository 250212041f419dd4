// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"io"
	"runtime"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

// statIdentity identifies a file without reading it: by name, size and modification time, an object by
// key, size and ETag.
func statIdentity(at location, f listedFile) uint64 {
	b := binary.AppendUvarint(appendText(append(make([]byte, 0, 256), hashedStat), f.name), uint64(f.size))
	if at.bucketURL == "" {
		return identityOf(binary.AppendVarint(b, f.modTime))
	}
	b[0] = hashedS3
	return identityOf(appendText(b, f.etag))
}

// nameUse says whether the name of a file is part of its identity.
type nameUse bool

const (
	withNames    nameUse = true
	withoutNames nameUse = false
)

// hashFiles returns the identities of local files by content. A file that cannot be opened
// has its statIdentity: its task may be able to read it, or else fails alone.
func hashFiles(ctx context.Context, at location, files *fileList, names nameUse) ([]uint64, error) {
	ids := make([]uint64, files.n)
	var next atomic.Int64
	g, ctx := errgroup.WithContext(ctx)
	// More goroutines than processors, for file systems on a network.
	for range min(files.n, max(runtime.GOMAXPROCS(0), 8), 32) {
		g.Go(func() error {
			sum, buf := sha256.New(), make([]byte, 128<<10)
			for i := int(next.Add(1) - 1); i < files.n; i = int(next.Add(1) - 1) {
				if ctx.Err() != nil {
					return context.Cause(ctx)
				}
				f := files.at(i)
				identified := f
				if names == withoutNames {
					identified.name = ""
				}
				content, err := at.open(ctx, f)
				if err != nil {
					if changed := at.check(f); changed != nil {
						return changed
					}
					ids[i] = statIdentity(at, identified)
					continue
				}
				sum.Reset()
				sum.Write(appendText(append(buf[:0], hashedFile), identified.name))
				_, err = io.CopyBuffer(sum, io.NewSectionReader(content, 0, f.size), buf)
				_ = content.Close() // opened for reading
				if err != nil {
					return fileError(f.name, err)
				}
				ids[i] = binary.LittleEndian.Uint64(sum.Sum(buf[:0]))
			}
			return nil
		})
	}
	return ids, g.Wait()
}
