// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/aws/awsid"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/runner"
)

// parseTemplate parses a word of a job's command, or a value of its environment. AWS Batch has no placeholders.
func parseTemplate(spec *volleyv1.JobSpec, text string) (*sharding.Template, error) {
	if awsid.RunsAsOnAws(spec) {
		text = sharding.EscapeTemplate(text)
	}
	return sharding.ParseTemplate(text)
}

// regionVariables returns the variables that name the region of a job of AWS Batch. If env or the job's
// secrets have one of them, there are none: the other would contradict it.
func regionVariables(spec *volleyv1.JobSpec, env []string) []string {
	region := spec.GetAws().GetRegion()
	if region == "" {
		return nil
	}
	isRegion := func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return name == "AWS_REGION" || name == "AWS_DEFAULT_REGION"
	}
	if slices.ContainsFunc(env, isRegion) || slices.ContainsFunc(spec.GetSecrets(), func(s *volleyv1.Secret) bool { return isRegion(s.GetName()) }) {
		return nil
	}
	return []string{"AWS_REGION=" + region, "AWS_DEFAULT_REGION=" + region}
}

// wrapperOf returns the command line that has to stand before the command of a job, or nil. toolsDir has `volley`.
func wrapperOf(spec *volleyv1.JobSpec, toolsDir string) ([]string, error) {
	w := runner.Wrapper{Ulimits: spec.GetAws().GetUlimits(), IgnoreChown: replacesTarOptions(spec) && toolsDir != ""}
	if len(w.Ulimits) == 0 && !w.IgnoreChown {
		return nil, nil
	}
	if toolsDir == "" {
		return nil, errors.New("ulimits are set by the program volley, which this worker does not give to tasks: remove them")
	}
	return w.Args(filepath.Join(toolsDir, remoteShellName)), nil
}

// replacesTarOptions reports whether the command of an AWS Batch job in an image sets TAR_OPTIONS, as that of
// Metaflow 2 does. It then lacks the sandbox's --no-same-owner, without which tar fails as root.
func replacesTarOptions(spec *volleyv1.JobSpec) bool {
	return awsid.RunsAsOnAws(spec) && spec.GetContainer() != nil &&
		slices.ContainsFunc(spec.GetCommand(), func(word string) bool { return strings.Contains(word, "TAR_OPTIONS=") })
}
