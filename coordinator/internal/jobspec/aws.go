// SPDX-License-Identifier: Apache-2.0

package jobspec

import (
	"cmp"
	"slices"
	"strings"

	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

var (
	awsRegionRE = lazyregexp.New(`^[A-Za-z0-9_.-]{0,64}$`)
	ulimitNames = []string{"core", "cpu", "data", "fsize", "locks", "memlock", "msgqueue", "nice", "nofile", "nproc", "rss", "rtprio", "rttime", "sigpending", "stack"}
)

// CheckAwsJob validates what JobSpec.aws says about tasks.
func CheckAwsJob(spec *volleyv1.JobSpec) error {
	aws := spec.GetAws()
	switch {
	case aws == nil:
		return nil
	case awsid.RunsAsOnAws(spec) && (spec.GetRun() != "" ||
		slices.ContainsFunc(spec.GetMultiNode().GetGroups(), func(g *volleyv1.NodeGroup) bool { return g.GetRun() != "" || g.GetHostOnly() })):
		return request.Invalid("aws excludes run and host_only: a job of AWS Batch has a command")
	case !awsRegionRE.MatchString(aws.GetRegion()):
		return request.Invalid("aws.region %q is not the name of a region", request.Clip(aws.GetRegion()))
	case len(aws.GetSecretSources()) > maxSecrets:
		return request.Invalid("secrets has %d entries, at most %d are allowed", len(aws.GetSecretSources()), maxSecrets)
	case len(aws.GetUlimits()) > len(ulimitNames):
		return request.Invalid("ulimits has %d entries, at most %d are allowed", len(aws.GetUlimits()), len(ulimitNames))
	}
	for n, s := range aws.GetSecretSources() {
		if err := cmp.Or(checkVariable("secrets", n, s.GetKey()), CheckLength("the name of a secret", s.GetKey(), MaxKey), CheckLength("valueFrom", s.GetValue(), maxValueFrom)); err != nil {
			return err
		}
	}
	for n, u := range aws.GetUlimits() {
		switch {
		case !slices.Contains(ulimitNames, u.GetName()):
			return request.Invalid("ulimits[%d]: the name %q is not one of %s", n, request.Clip(u.GetName()), strings.Join(ulimitNames, ", "))
		case u.GetSoft() < -1 || u.GetHard() < -1 || uint64(u.GetSoft()) > uint64(u.GetHard()):
			return request.Invalid("ulimits[%d] %s: the soft limit %d must be between 0 and the hard limit %d; -1 means no limit", n, u.GetName(), u.GetSoft(), u.GetHard())
		}
	}
	return nil
}

// checkJobEnv is CheckEnv, but a job of AWS Batch may have names that begin with VOLLEY_. Where the worker
// sets the same variable, its value counts.
func checkJobEnv(spec *volleyv1.JobSpec, field string, env []*volleyv1.EnvVar) error {
	if !awsid.RunsAsOnAws(spec) {
		return CheckEnv(field, env)
	}
	env = slices.Clone(env)
	for i, e := range env {
		if rest, ok := strings.CutPrefix(e.GetName(), "VOLLEY_"); ok {
			env[i] = &volleyv1.EnvVar{Name: "_" + rest, Value: e.GetValue()}
		}
	}
	return CheckEnv(field, env)
}

// maxValueFrom is the longest ARN, in bytes.
const maxValueFrom = 2048
