// SPDX-License-Identifier: Apache-2.0

package dirsize

import (
	"context"
	"io/fs"
	"path/filepath"
	"syscall"
)

// statBlockBytes is the unit of Stat_t.Blocks.
const statBlockBytes = 512

// Bytes returns the size of the regular files below some paths, without their holes. A file with several names counts
// once, and links are not followed. What is missing or unreadable, or comes after the end of ctx, counts as nothing.
func Bytes(ctx context.Context, paths ...string) (total int64) {
	linked := map[uint64]bool{} // by inode
	for _, path := range paths {
		_ = filepath.WalkDir(path, func(_ string, entry fs.DirEntry, err error) error {
			if err != nil || !entry.Type().IsRegular() {
				return ctx.Err()
			}
			info, err := entry.Info()
			if err != nil {
				return ctx.Err()
			}
			if stat, ok := info.Sys().(*syscall.Stat_t); ok && !linked[stat.Ino] {
				total += min(stat.Size, stat.Blocks*statBlockBytes)
				if stat.Nlink > 1 {
					linked[stat.Ino] = true
				}
			}
			return ctx.Err()
		})
	}
	return total
}
