// SPDX-License-Identifier: Apache-2.0

package points

import (
	"context"
	"errors"
	"fmt"

	"github.com/volley-batch/volley/internal/cluster/secret"
	"github.com/volley-batch/volley/internal/data/dataset/remote"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// submittersClient returns the client for a table in S3 if the job has the submitter's credentials. nil
// stands for those of the coordinator. keeper and renewed may be nil.
func submittersClient(spec *volleyv1.JobSpec, keeper *secret.Keeper, renewed remote.FindRenewed) *remote.Client {
	for _, v := range spec.GetSecrets() {
		if v.GetName() != remote.CredentialsSecret {
			continue
		}
		plain, sealed := v.GetValue(), v.GetSealed()
		return remote.NewClient(func(context.Context) (string, error) {
			if len(sealed) == 0 { // the job is being submitted
				return plain, nil
			}
			if keeper == nil {
				return "", errors.New("this coordinator cannot decrypt the submitter's credentials")
			}
			value, err := keeper.Open(remote.CredentialsSecret, sealed)
			if err != nil {
				return "", fmt.Errorf("decrypt the submitter's credentials: %w", err)
			}
			return value, nil
		}, renewed)
	}
	return nil
}
