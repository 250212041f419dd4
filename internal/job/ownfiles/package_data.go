// SPDX-License-Identifier: Apache-2.0

package ownfiles

import (
	"bytes"
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// DataChangesSince returns when data files of a package have changed after a time, all in Unix milliseconds.
func DataChangesSince(p *volleyv1.InstalledPackage, at int64) []int64 {
	times := p.GetDataChangedAt()
	if i := slices.IndexFunc(times, func(changed int64) bool { return changed <= at }); i >= 0 {
		return times[:i]
	}
	return times
}

// HasOnlyNewData reports whether data files of a package have changed since it was in an earlier state, at a time in
// Unix milliseconds, and its code has not.
func HasOnlyNewData(is, was *volleyv1.InstalledPackage, at int64) bool {
	switch {
	case was == nil, len(DataChangesSince(is, at)) == 0:
		return false
	case len(was.GetCodeDigest()) == 0: // as in a job of 0.4.0
		return is.GetChangedAt() <= at
	default:
		return bytes.Equal(is.GetCodeDigest(), was.GetCodeDigest())
	}
}
