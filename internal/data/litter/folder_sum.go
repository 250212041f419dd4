// SPDX-License-Identifier: Apache-2.0

package litter

import (
	"crypto/sha256"
	"fmt"
	"hash"
)

// FolderSum hashes lines that describe the files of a folder. Releases before 0.5.0 hashed those of litter too, so it
// also computes their digest, by which their results are recognised.
type FolderSum struct {
	sum hash.Hash
	// withLitter is nil until the first litter.
	withLitter hash.Hash
	line       []byte
}

// NewFolderSum returns the sum of no lines.
func NewFolderSum() *FolderSum { return &FolderSum{sum: sha256.New()} }

// Add formats a line and hashes it.
func (s *FolderSum) Add(isLitter bool, format string, args ...any) {
	s.line = fmt.Appendf(s.line[:0], format, args...)
	if isLitter && s.withLitter == nil {
		s.withLitter, _ = s.sum.(hash.Cloner).Clone() // SHA-256 can be cloned, and that never fails
	}
	if !isLitter {
		s.sum.Write(s.line)
	}
	if s.withLitter != nil {
		s.withLitter.Write(s.line)
	}
}

// Digest is the SHA-256 of the lines other than those of litter.
func (s *FolderSum) Digest() []byte { return s.sum.Sum(nil) }

// DigestWithLitter is the SHA-256 of all lines, or nil if there was no litter.
func (s *FolderSum) DigestWithLitter() []byte {
	if s.withLitter == nil {
		return nil
	}
	return s.withLitter.Sum(nil)
}
