// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/volley-batch/volley/internal/job/shellenv"
)

// openShellEnv returns the variables of the shell that has submitted a job: all for the worker of its .volley, and the
// settings for others. It blocks as addSecrets does.
func openShellEnv(ctx context.Context, j *Job, cfg *Config) ([]string, error) {
	mayGetSome := cfg.UseBaseEnvOfJobs || len(shellenv.ListCounted(j.Spec)) > 0
	if !mayGetSome || !shellenv.IsGivenTo(j.Spec) {
		return nil, nil
	}
	value, err := j.awaitCredentials(ctx, shellenv.Secret)
	if err != nil {
		return nil, err
	}
	sealed, settings, err := shellenv.Split(value)
	if err != nil {
		return nil, fmt.Errorf("read the variables of the job's shell: %w", err)
	}
	if !cfg.UseBaseEnvOfJobs || sealed == "" {
		return settings, nil
	}
	variables, err := shellenv.Open(filepath.Dir(cfg.DataDir), sealed)
	if err != nil {
		return nil, fmt.Errorf("this .volley cannot decrypt the variables of the job's shell (%w); submit the job again", err)
	}
	return variables, nil
}
