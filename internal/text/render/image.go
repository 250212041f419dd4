// SPDX-License-Identifier: Apache-2.0

package render

import (
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// ImageRefusal says what a node cannot do with container images, and why, or returns "".
func ImageRefusal(s *volleyv1.ImageSupport) string {
	switch {
	case s.GetRefusal() != "":
		return "cannot run images: " + Clean(s.GetRefusal())
	case s.GetGpuRefusal() != "":
		return "cannot give GPUs to images: " + Clean(s.GetGpuRefusal())
	}
	return ""
}
