// SPDX-License-Identifier: Apache-2.0

package sharding

// This file has the names of the first release that Volley itself no longer uses.

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"math"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Hasher computes identities that cover both a job and one of its tasks. It is safe for concurrent use.
//
// Deprecated: Compare [JobIdentity] and [ParamsIdentity], as the coordinator does.
type Hasher struct {
	job [sha256.Size]byte
}

// NewHasher digests what all tasks of a job share.
//
// Deprecated: Use [JobIdentity].
func NewHasher(spec *volleyv1.JobSpec) *Hasher { return &Hasher{job: jobDigest(spec)} }

// Point returns the identity of a point of a sweep. A single job has that of the zero Point.
func (h *Hasher) Point(p Point) ID { return h.identity('p', appendParams(nil, p)) }

// Index returns the identity of an index of an array.
func (h *Hasher) Index(i uint64) ID { return h.identity('x', binary.LittleEndian.AppendUint64(nil, i)) }

// Material returns the identity of a shard of a map, given bytes that stand for its content.
func (h *Hasher) Material(material []byte) ID { return h.identity('m', material) }

func (h *Hasher) identity(kind byte, task []byte) ID {
	d := sha256.New()
	d.Write(h.job[:])
	d.Write([]byte{kind})
	d.Write(task)
	return ID(d.Sum(nil))
}

// ParseID is the inverse of [ID.String].
//
// Deprecated: Use [hex.DecodeString].
func ParseID(s string) (ID, error) {
	b, err := hex.DecodeString(s)
	if err != nil || len(b) != len(ID{}) {
		return ID{}, errAt("", s, "not an identity: 32 hexadecimal digits")
	}
	return ID(b), nil
}

// Declares reports whether the point's space has a parameter, even one that this point lacks.
//
// Deprecated: Use [Point.Get] for the parameters that the point has.
func (p Point) Declares(name string) bool {
	if p.names == nil {
		return false
	}
	_, ok := p.names.index[name]
	return ok
}

// LeastNodes returns the number of nodes with which an attempt may begin.
//
// Deprecated: Use [MinNodes].
func LeastNodes(m *volleyv1.MultiNode) uint32 { return MinNodes(m) }

// FuseCount returns how many records fit into the target duration of a map's next process: at least 1, at
// most twice the last count, and at most limit unless that is 0. While perRecord is not measured (0 or
// less), the count stays the last one.
//
// Deprecated: Use [Fuser], which allows for the time that a process takes to start.
func FuseCount(target, perRecord time.Duration, last, limit uint64) uint64 {
	if target <= 0 {
		return 1
	}
	count := last
	if perRecord > 0 {
		count = min(uint64(target/perRecord), min(last, math.MaxUint64/2)*2)
	}
	if limit > 0 {
		count = min(count, limit)
	}
	return max(count, 1)
}
