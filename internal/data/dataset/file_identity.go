// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"encoding/binary"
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
	// More goroutines than processors, for file systems on a network.
	goroutines := min(files.n, max(runtime.GOMAXPROCS(0), 8), 32)
	inARow := 1 // few files may be large ones, which all goroutines should share
	if files.n > goroutines*listRestart*listRestart {
		inARow = listRestart
	}
	var next atomic.Int64
	g, ctx := errgroup.WithContext(ctx)
	for range goroutines {
		g.Go(func() (err error) {
			hasher := newFileHasher(at, names)
			defer hasher.close()
			var cursor fileCursor
			for {
				end := int(next.Add(int64(inARow)))
				for i := end - inARow; i < min(end, files.n); i++ {
					ids[i], err = hasher.identify(ctx, cursor.at(files, i))
					if err != nil {
						return err
					}
				}
				if end >= files.n {
					return nil
				}
			}
		})
	}
	return ids, g.Wait()
}
