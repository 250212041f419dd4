// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"io/fs"
	"path/filepath"

	"github.com/volley-batch/volley/internal/job/project"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// holdsSecret reports whether a file has the value of one of the job's secrets.
func holdsSecret(spec *volleyv1.JobSpec, abs string, info fs.FileInfo) bool {
	return len(spec.GetSecrets()) > 0 && info.Mode().IsRegular() && info.Size() <= maxSecretFileBytes && secretIn(spec.GetSecrets(), abs) != ""
}

// IsCredentialFile reports whether a relative path is named like a file with credentials, and not like a program.
func IsCredentialFile(name string) bool {
	isProgram := filepath.Ext(name) != "" && project.IsProgram(name, 0)
	return !isProgram && project.HasSecretName(name)
}
