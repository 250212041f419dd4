// SPDX-License-Identifier: Apache-2.0

package journal

import (
	"fmt"
	"io"

	"github.com/hashicorp/raft"
)

// Inject fails operations of the log file with what f answers.
func (c *RaftConfig) Inject(f func(op string) error) { c.inject = f }

// SetSpace takes the place of the file system's own word.
func (c *RaftConfig) SetSpace(f func(dir string) (free, size uint64, err error)) { c.space = f }

// WrittenPageBytes counts the pages that transactions have written to the log file.
func (j *Raft) WrittenPageBytes() int64 {
	stats := j.store.bolt.Stats()
	return stats.TxStats.GetPageAlloc()
}

// VerifyBackup reads a backup through, checks every sum, and says what it is.
func VerifyBackup(r io.Reader) (BackupInfo, error) {
	info, err := readBackup(r, discard{})
	if err != nil {
		return info, fmt.Errorf("verify backup: %w", err)
	}
	return info, nil
}

type discard struct{}

func (discard) head(BackupInfo) error  { return nil }
func (discard) snapshot([]byte) error  { return nil }
func (discard) record(*raft.Log) error { return nil }
