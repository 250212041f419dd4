// SPDX-License-Identifier: Apache-2.0

package jobspec

import (
	"crypto/sha256"
	"path/filepath"

	"github.com/volley-batch/volley/coordinator/internal/request"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func checkEnvironment(spec *volleyv1.JobSpec) error {
	if spec.GetEnvironment() != nil && spec.GetContainer() != nil {
		return request.Invalid("environment: a job with an image cannot have one")
	}
	for _, file := range sharding.FilesBesideInputs(spec) {
		if !filepath.IsLocal(file.GetPath()) || len(file.GetDigest()) != sha256.Size || file.GetSize() < 0 {
			return request.Invalid("environment: the file %q needs a path that stays in its folder, a SHA-256 and a size", request.Clip(file.GetPath()))
		}
	}
	return nil
}
