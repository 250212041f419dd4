// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"context"
	"slices"

	"github.com/volley-batch/volley/client"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// fitEnvironments removes the environments that a job does not ask for, if the cluster is too old to build them.
func fitEnvironments(ctx context.Context, c *client.Client, j *Job) error {
	for _, part := range j.withSteps() {
		env := part.Spec.GetEnvironment()
		if env == nil || env.GetChosen() {
			continue
		}
		info, err := c.ServerInfo(ctx)
		if err != nil || info.GetKnowsFormat9() {
			return err
		}
		if env.GetInstalled() != nil && !env.GetInstalled().GetNamed() && !env.GetSamePython() {
			j.AddWarnings(olderClusterWarning("environment", "nodes do not build the active Python environment"))
		}
		part.Spec.Environment, part.EnvironmentFiles = nil, nil
		part.Spec.Secrets = slices.DeleteFunc(part.Spec.Secrets, func(s *volleyv1.Secret) bool { return s.GetName() == sharding.PackageSettingsSecret })
		j.listFiles()
	}
	return nil
}
