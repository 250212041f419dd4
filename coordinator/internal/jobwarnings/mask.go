// SPDX-License-Identifier: Apache-2.0

package jobwarnings

import (
	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Mask returns copies of the findings in which hide has rewritten every text that may quote a task or a file.
func Mask(list []*volleyv1.Finding, hide func(string) string) (masked []*volleyv1.Finding) {
	for _, f := range list {
		f = proto.CloneOf(f)
		f.Subject = hide(f.GetSubject())
		f.Text = hide(f.GetText())
		f.Remedy = hide(f.GetRemedy())
		for _, v := range f.GetValues() {
			v.Value = hide(v.GetValue())
		}
		masked = append(masked, f)
	}
	return masked
}
