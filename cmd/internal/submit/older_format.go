// SPDX-License-Identifier: Apache-2.0

package submit

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/builtin"
	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/job/shellenv"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// The formats from which a cluster knows multiNode.shareFiles, and shellEnv, `loginEnv: auto` and `warnings`.
const (
	formatOfSharedFiles = 10
	formatOfShellEnv    = 11
)

// fitDefaultsToCluster takes out the defaults for which an older cluster would refuse every file of `volley init`.
func fitDefaultsToCluster(ctx context.Context, s *Submitter, j *Job) error {
	hasNewDefaults := slices.ContainsFunc(j.withSteps(), func(part *jobfile.Loaded) bool {
		return len(part.EditionSettings) > 0 || part.GetsShell || part.Spec.GetAutoLoginEnv()
	})
	if isOwner := s.Embedded != nil && s.Embedded.IsOwner(); isOwner || !hasNewDefaults {
		return nil
	}
	info, err := s.Client.ServerInfo(ctx)
	if err == nil && info.GetJobFormat() < formatOfShellEnv {
		dropNewDefaults(j, info.GetJobFormat())
	}
	return err
}

func dropNewDefaults(j *Job, format uint32) {
	j.rulesAsLoaded = map[*jobfile.Loaded]*volleyv1.WarningRules{}
	for _, part := range j.withSteps() {
		j.rulesAsLoaded[part] = proto.CloneOf(part.Spec.GetWarningRules())
		j.AddWarningsOf(part, dropNewDefaultsOf(part.Spec, part.EditionSettings, format)...)
		part.GetsShell = false
	}
	if j.Spec.GetProvenance().GetNamedAfterScript() { // it would keep the results of other commands
		j.submission.KeepDone = false
	}
	if d := j.Definition; d != nil {
		dropNewDefaultsOf(d.GetSpec(), j.EditionSettings, format)
		d.ShellEnv = false
		d.StartsAtSubmit = false
	}
}

func dropNewDefaultsOf(spec *volleyv1.JobSpec, defaults []jobfile.EditionSetting, format uint32) (warnings []*volleyv1.Finding) {
	isDefault := func(key string) bool {
		return slices.ContainsFunc(defaults, func(s jobfile.EditionSetting) bool { return s.Key == key })
	}
	if rules := spec.GetWarningRules(); rules != nil {
		for _, kinds := range []*[]string{&rules.Ignore, &rules.Warn, &rules.Error} {
			*kinds = slices.DeleteFunc(*kinds, func(kind string) bool { return isDefault("warnings." + kind) })
		}
		if proto.Size(rules) == 0 {
			spec.WarningRules = nil
		}
	}
	if spec.GetKeepsWritten() && isDefault("outputs.written") && spec.GetOutputs() == nil {
		spec.KeepsWritten = false
		if p := spec.GetProvenance(); p != nil {
			p.Delivered = nil
		}
		warnings = append(warnings, olderClusterWarning("outputs.written", "what tasks write stays in their directories"))
	}
	if spec.GetMetric().GetPrinted() && isDefault("metric.printed") {
		spec.Metric.Printed = false
		if spec.GetNeedsMetricFiles() { // else the program seems to report it
			warnings = append(warnings, olderClusterWarning("metric.printed", "a metric that tasks only print needs metric.pattern"))
		}
	}
	if isDefault("resources.cpu") {
		spec.Resources.AutoCpu = false
	}
	if isDefault("spareLoaders") {
		spec.SpareLoaders = false
	}
	if isDefault("reuse.byContent") {
		dropByContent(spec)
	}
	if isDefault("renewAnswers") {
		spec.RenewsAnswers = false
	}
	if isDefault("results.compact") {
		spec.Results.Compacts = false
	}
	if spec.GetAutoLoginEnv() {
		spec.AutoLoginEnv = false
		spec.LoginEnv = strings.HasPrefix(spec.GetPlacement().GetPool(), builtin.RunPoolPrefix)
	}
	names := shellenv.ListCounted(spec)
	spec.Env = slices.DeleteFunc(spec.Env, func(v *volleyv1.EnvVar) bool { return shellenv.IsDigest(v.GetName()) })
	if len(names) > 0 {
		warnings = append(warnings, olderClusterWarning("shellEnv", "tasks do not get "+strings.Join(names, ", ")+" from your shell"))
	}
	if m := spec.GetMultiNode(); m != nil {
		m.AutoShareFiles = false
	}
	if format < formatOfSharedFiles && isDefault("multiNode.shareFiles") {
		spec.MultiNode.ShareFiles = false
		if c := spec.GetCheckpoint(); c.GetWholeDir() || len(c.GetResumeArgs()) > 0 {
			c.Rank0Saves = true
		}
		warnings = append(warnings, olderClusterWarning("multiNode.shareFiles", "the ranks do not share their files"))
	}
	return warnings
}

func dropByContent(spec *volleyv1.JobSpec) {
	if spec.Provenance != nil {
		spec.Provenance.ByContent = false
	}
	for _, w := range spec.GetProvenance().GetWatched() {
		w.CodeDigest = nil
	}
	for _, in := range spec.GetInputs() {
		in.CodeDigest = nil
	}
}
