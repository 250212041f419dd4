// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// AdoptEqualCopy is for the files of a map that one node has listed, and of which this node has a copy with other
// modification times. If all have the same content, s takes the times of the copy. It must come before any other use of s.
func AdoptEqualCopy(ctx context.Context, spec *volleyv1.JobSpec, s *Set) {
	if !s.isFiles() || len(s.data.GetIdentities()) == 0 || len(spec.GetProvenance().GetNodeCheck().GetSubmittedWork()) == 0 {
		return
	}
	isAsListed := true
	for i := 0; i < s.index.files.n && isAsListed; i++ {
		isAsListed = s.at.check(s.index.files.at(i)) == nil
	}
	if isAsListed {
		return
	}
	m := &volleyv1.Map{Over: spec.GetSpace().GetMap().GetOver(), Format: volleyv1.MapFormat_MAP_FORMAT_FILES, IndexColumn: s.indexColumn}
	m.OnError = spec.GetSpace().GetMap().GetOnError()
	built, err := Build(ctx, spec.GetSubmitDir(), m, BuildOptions{})
	if err != nil {
		return // each task says what is wrong with its file
	}
	defer built.Close() //nolint:errcheck // a temporary file
	here, err := Open(ctx, &volleyv1.JobSpec{Space: &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: m}}}, built)
	if err == nil && slices.EqualFunc(m.GetData().GetIdentities(), s.data.GetIdentities(), func(a, b *volleyv1.IdentityPiece) bool { return proto.Equal(a, b) }) {
		s.index.files = here.index.files
	}
}
