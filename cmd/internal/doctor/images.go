// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Images reports what a probe of this machine has found about container images.
func Images(support *volleyv1.ImageSupport) (r Report) {
	if text := render.ImageRefusal(support); text != "" {
		r.ok("images", "", "this user %s; only jobs with an `image` need that", text)
	} else {
		r.ok("images", "", "this user can run tasks in container images")
	}
	return r
}
