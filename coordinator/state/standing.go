// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"math/bits"
)

// useKey is the fraction use / weight. The smaller one goes first.
type useKey struct{ use, weight uint64 }

func (a useKey) compare(b useKey) int {
	aHi, aLo := bits.Mul64(a.use, b.weight)
	bHi, bLo := bits.Mul64(b.use, a.weight)
	if aHi != bHi {
		return cmp.Compare(aHi, bHi)
	}
	return cmp.Compare(aLo, bLo)
}

// Capacity has the CPUs and the GPUs of a cluster, in thousandths, by UseKind.
type Capacity [useKinds]uint64

// Standing is an owner's place in the fair order of one kind: past use, plus what it holds as if that went on
// for twelve more hours, divided by its weight. It is valid until the next entry.
type Standing struct {
	account     *Account
	kind        UseKind
	group, user useKey
}

// Kind of use that it is about.
func (a Standing) Kind() UseKind { return a.kind }

// Compare is negative if a goes first. Groups are compared first, then users within a group. Use of
// different kinds is compared as parts of the capacity, which is not needed otherwise.
func (a Standing) Compare(b Standing, of *Capacity) int {
	x, y := a.group, b.group
	if a.account.group == b.account.group {
		x, y = a.user, b.user
	}
	if a.kind != b.kind {
		x.weight, y.weight = mulAdd(0, x.weight, max(of[a.kind], 1)), mulAdd(0, y.weight, max(of[b.kind], 1))
	}
	return x.compare(y)
}
