// SPDX-License-Identifier: Apache-2.0

package jobspec

import (
	"testing"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestCredentialsForS3NeedAUse(t *testing.T) {
	t.Parallel()
	for m, isAccepted := range map[*volleyv1.Map]bool{
		{Over: "s3://data/*"}:                           true,
		{Over: "a.csv", FileColumns: []string{"image"}}: true,
		{Over: "a.csv"}:                                 false,
	} {
		spec := &volleyv1.JobSpec{Space: &volleyv1.Space{Kind: &volleyv1.Space_Map{Map: m}}, Secrets: []*volleyv1.Secret{{Name: remote.CredentialsSecret}}}
		if err := CheckSecrets(spec); (err == nil) != isAccepted {
			t.Errorf("%v: %v", m, err)
		}
	}
}
