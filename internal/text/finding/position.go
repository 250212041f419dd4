// SPDX-License-Identifier: Apache-2.0

package finding

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// WithoutPositions returns copies of the findings that are about no place in a file.
func WithoutPositions(list []*volleyv1.Finding) (copies []*volleyv1.Finding) {
	for _, f := range Append(nil, list...) {
		f = proto.CloneOf(f)
		f.Position = nil
		copies = append(copies, f)
	}
	return copies
}

// FileAndLine returns the finding's position, such as "job.yaml:3", or "".
func FileAndLine(f *volleyv1.Finding) string {
	at := f.GetPosition()
	if at.GetLine() == 0 {
		return at.GetFile()
	}
	return fmt.Sprintf("%s:%d", at.GetFile(), at.GetLine())
}
