// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/volley-batch/volley/internal/job/shellenv"
)

// openShellEnv returns the variables of the shell that has submitted a job, if this is the worker of its .volley. It
// blocks as addSecrets does.
func openShellEnv(ctx context.Context, j *Job, cfg *Config) ([]string, error) {
	if !cfg.UseBaseEnvOfJobs || !shellenv.IsGivenTo(j.Spec) {
		return nil, nil
	}
	sealed, err := j.awaitCredentials(ctx, shellenv.Secret)
	if err != nil {
		return nil, err
	}
	variables, err := shellenv.Open(filepath.Dir(cfg.DataDir), sealed)
	if err != nil {
		return nil, fmt.Errorf("this .volley cannot decrypt the variables of the job's shell (%w); submit the job again", err)
	}
	return variables, nil
}
