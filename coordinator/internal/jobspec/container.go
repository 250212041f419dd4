// SPDX-License-Identifier: Apache-2.0

package jobspec

import (
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/internal/image/imagespec"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// checkContainer validates the image of a job, and how its tasks run there.
func checkContainer(spec *volleyv1.JobSpec) error {
	c := spec.GetContainer()
	if c == nil {
		return nil
	}
	if err := imagespec.Validate(c.GetImage()); err != nil {
		return request.Invalid("container.image: %v", err)
	}
	if err := sharding.CheckContainer(c); err != nil {
		return request.Invalid("container.%v", err)
	}
	return nil
}
