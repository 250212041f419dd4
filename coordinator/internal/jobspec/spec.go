// SPDX-License-Identifier: Apache-2.0

package jobspec

import (
	"cmp"
	"crypto/sha256"
	"math"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"github.com/volley-batch/volley/coordinator/internal/points"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/metrichistory"
	"github.com/volley-batch/volley/internal/image/imagespec"
	"github.com/volley-batch/volley/internal/job/configfile"
	"github.com/volley-batch/volley/internal/job/inputtree"
	"github.com/volley-batch/volley/internal/job/resumeargs"
	"github.com/volley-batch/volley/internal/job/sampler"
	"github.com/volley-batch/volley/internal/job/score"
	"github.com/volley-batch/volley/internal/job/shellenv"
	"github.com/volley-batch/volley/internal/job/stoprule"
	"github.com/volley-batch/volley/internal/text"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

var (
	// NameRE matches the name of a queue, pool or definition.
	NameRE          = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,127}$`)
	digitsRE        = lazyregexp.New(`^[0-9]+$`)
	limitVariableRE = lazyregexp.New(`^VOLLEY_(UPSTREAM_[A-Z][A-Z0-9_]{0,62}|CRAWL|CRAWL_CONTACT)$`) // the VOLLEY_ variables that jobs may set, to route requests through limits
	exitCodeRE      = lazyregexp.New(`^([0-9]{1,10}\*?|\*)$`)
)

// Bounds of a spec. They protect the journal and the workers; they are not
// quotas.
const (
	// maxManifest and maxSpec, in bytes, leave room for the rest of a journal
	// record.
	maxManifest   = 32 << 20
	maxSpec       = 44 << 20
	MaxAttempts   = 100
	maxRules      = 32
	maxPattern    = 512
	maxPriority   = 9999
	MaxKey        = 255
	maxLabels     = 64
	maxLabelKey   = 128
	maxLabelValue = 256
	MaxDepends    = 64
	maxInputMode  = 0o7777
	// maxOutputBytes is the most that a worker can keep of one stream.
	maxOutputBytes = 2 << 30
	// maxMillis is what a time.Duration can hold.
	maxMillis = math.MaxInt64 / 1_000_000
)

// CheckIdempotencyKey refuses a key that is too long.
func CheckIdempotencyKey(key string) error {
	if n := utf8.RuneCountInString(key); n > MaxKey {
		return request.Invalid("idempotency_key has %d characters, at most %d are allowed", n, MaxKey)
	}
	return nil
}

// Check validates a spec and returns its points, which the caller must
// close. The CLI has already validated the job file, with line and column; this
// protects against other clients.
func Check(spec *volleyv1.JobSpec) (*points.Points, error) {
	if spec == nil {
		return nil, request.Invalid("spec is missing")
	}
	for _, check := range []func(*volleyv1.JobSpec) error{
		checkSize, checkResultTable, checkCommand, checkFlow, CheckSecrets, checkBounds, checkTaskResources, checkPlacement, checkMultiNode, checkRetry, checkDepends, checkInputs, checkLabels, checkLimitUses, checkStartRate, checkProxy, checkCheckpoint, checkMap, checkContainer,
		checkDefinitionFields, CheckAwsJob, checkProvenance, checkWarnings,
	} {
		if err := check(spec); err != nil {
			return nil, err
		}
	}
	if sp := spec.GetSpace(); sp != nil && sp.GetKind() == nil {
		return nil, request.Invalid("space is empty: give it array, sweep or map, or leave it out for a single task")
	}
	p, err := points.New(spec)
	if err != nil {
		return nil, request.Invalid("%v", err)
	}
	if n := p.Size(); n == 0 || n > math.MaxInt64 {
		p.Close()
		return nil, request.Invalid("the job has %d tasks: 1 to 2^63-1 are possible", n)
	}
	if err := checkArrayIndexes(spec, p.Size()); err != nil {
		p.Close()
		return nil, err
	}
	if score.IsPerValue(spec.GetMetric()) && p.Size() > score.MaxGroupedTasks {
		p.Close()
		return nil, request.Invalid("metric.per is for sweeps of up to %d points, and this one has %d: run a job for each value", score.MaxGroupedTasks, p.Size())
	}
	if err := sampler.CheckJob(spec, p.Size()); err != nil {
		p.Close()
		return nil, request.Invalid("sweep.sampler: %v", err)
	}
	if err := checkPlaceholders(spec, p); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

func checkSize(spec *volleyv1.JobSpec) error {
	if n := len(spec.GetSpace().GetMap().GetManifest()); n > maxManifest {
		return request.Invalid("map.manifest has %d bytes, at most %d are allowed: use fewer, larger files", n, maxManifest)
	}
	if n := inputtree.Size(spec); n > maxSpec {
		return request.Invalid("the job has %d bytes, at most %d are allowed: put long tables into a file and map over it", n, maxSpec)
	}
	return nil
}

func checkCommand(spec *volleyv1.JobSpec) error {
	switch {
	case !text.IsJobName(spec.GetName()):
		return request.Invalid("name %q: %s", request.Clip(spec.GetName()), text.JobNameRule)
	case utf8.RuneCountInString(spec.GetDescription()) > text.MaxDescription:
		return request.Invalid("description: it has more than %d characters", text.MaxDescription)
	case digitsRE.MatchString(spec.GetName()) && spec.GetAws() == nil: // AWS Batch allows it; such a job is found by its id only
		return request.Invalid("name %q: a name of only digits would be mistaken for a job id", spec.GetName())
	case spec.GetQueue() != "" && !NameRE.MatchString(spec.GetQueue()):
		return request.Invalid("queue %q: 1 to 128 letters, digits, '-', '_' and '.', beginning with a letter or digit", request.Clip(spec.GetQueue()))
	case spec.GetMultiNode() == nil && spec.GetFlow() == nil && (len(spec.GetCommand()) == 0) == (spec.GetRun() == ""):
		return request.Invalid("exactly one of command and run must be given: command has %d words, run %d bytes", len(spec.GetCommand()), len(spec.GetRun()))
	}
	if err := checkProgram("", spec.GetCommand(), spec.GetRun()); err != nil {
		return err
	}
	if err := checkJobEnv(spec, "", spec.GetEnv()); err != nil {
		return err
	}
	for _, dir := range []struct{ field, value string }{{"workdir", spec.GetWorkdir()}, {"submit_dir", spec.GetSubmitDir()}, {"layout.start_dir", spec.GetLayout().GetStartDir()}} {
		if dir.value != "" && !path.IsAbs(dir.value) || strings.Contains(dir.value, "\x00") {
			return request.Invalid("%s %q must be an absolute path", dir.field, request.Clip(dir.value))
		}
	}
	return nil
}

// checkProgram validates a command or script. field prefixes the field names in
// errors.
func checkProgram(field string, command []string, run string) error {
	switch {
	case len(command) > 0 && run != "":
		return request.Invalid("%scommand and %srun exclude each other: command has %d words, run %d bytes", field, field, len(command), len(run))
	case len(command) > 0 && command[0] == "":
		return request.Invalid("%scommand[0] is empty: it names the program", field)
	case strings.Contains(run, "\x00"):
		return request.Invalid("%srun %q has a NUL byte, which cannot be passed to a program", field, request.Clip(run))
	}
	for n, word := range command {
		if strings.Contains(word, "\x00") {
			return request.Invalid("%scommand[%d] %q has a NUL byte, which cannot be passed to a program", field, n, request.Clip(word))
		}
	}
	return nil
}

// CheckEnv validates names and values of variables. field prefixes the field names in errors.
func CheckEnv(field string, env []*volleyv1.EnvVar) error {
	for n, e := range env {
		if err := checkVariable(field+"env", n, e.GetName()); err != nil {
			return err
		}
		switch {
		case strings.Contains(e.GetValue(), "\x00"):
			return request.Invalid("%senv.%s %q has a NUL byte, which cannot be passed to a program", field, e.GetName(), request.Clip(e.GetValue()))
		}
	}
	return nil
}

// checkVariable validates the name of an environment variable, the n-th of the list field.
func checkVariable(field string, n int, name string) error {
	switch {
	case name == "" || strings.ContainsAny(name, "=\x00"):
		return request.Invalid("%s[%d] %q is not the name of an environment variable: it is empty, or has an '=' or a NUL byte", field, n, request.Clip(name))
	case shellenv.IsDigest(name), field == "secrets" && name == shellenv.Secret:
	case strings.HasPrefix(name, "VOLLEY_") && name != sharding.DayVariable && !limitVariableRE.MatchString(name):
		return request.Invalid("%s[%d] %s: names that begin with VOLLEY_ are set by volley itself: choose another", field, n, request.Clip(name))
	}
	return nil
}

// CheckUpdate refuses values that a new job could not have either.
func CheckUpdate(req *volleyv1.UpdateJobRequest) error {
	return checkBounds(&volleyv1.JobSpec{TimeoutMs: req.GetTimeoutMs(), Priority: req.GetPriority(), Concurrency: req.GetConcurrency()})
}

func checkBounds(spec *volleyv1.JobSpec) error {
	for _, f := range []struct {
		field      string
		value, max int64
	}{
		{"timeout_ms", spec.GetTimeoutMs(), maxMillis},
		{"silence_timeout_ms", spec.GetSilenceTimeoutMs(), maxMillis},
		{"grace_ms", spec.GetGraceMs(), maxMillis},
		{"max_output_bytes", spec.GetMaxOutputBytes(), maxOutputBytes},
		{"estimate_ms", spec.GetEstimateMs(), maxMillis},
		{"deadline.after_ms", spec.GetDeadline().GetAfterMs(), maxMillis},
		{"deadline.at", spec.GetDeadline().GetAt(), math.MaxInt64},
		{"not_before", spec.GetNotBefore(), math.MaxInt64},
		{"priority", int64(spec.GetPriority()), maxPriority},
		{"retry.attempts", int64(spec.GetRetry().GetAttempts()), MaxAttempts},
	} {
		if err := CheckRange(f.field, f.value, f.max); err != nil {
			return err
		}
	}
	if d := spec.GetDeadline(); d != nil && (d.GetAfterMs() == 0) == (d.GetAt() == 0) {
		return request.Invalid("deadline must have either after_ms or at")
	}
	if b := spec.GetBudget(); b != nil && max(b.GetCostNanos(), b.GetTokens(), b.GetRequests()) == 0 {
		return request.Invalid("budget must have cost_nanos, tokens or requests")
	}
	switch most := spec.GetMaxFailures(); {
	case most == nil:
	case math.IsNaN(most.Percent), most.Percent < 0, most.Percent > 100, most.Percent > 0 && most.Count > 0:
		return request.Invalid("max_failures must have either a count, or a percent from 0 to 100")
	case spec.GetMultiNode() != nil && spec.GetSpace() == nil:
		return request.Invalid("max_failures is for arrays, sweeps and maps: the ranks of a multi-node job end together")
	}
	m := spec.GetMetric()
	switch g := m.GetGoal(); {
	case m == nil:
	case m.GetName() == "" || len(m.GetName()) > maxLabelKey:
		return request.Invalid("metric.name %q must have 1 to %d bytes", request.Clip(m.GetName()), maxLabelKey)
	case g != volleyv1.Goal_GOAL_MIN && g != volleyv1.Goal_GOAL_MAX:
		return request.Invalid("metric.goal %s must be GOAL_MIN or GOAL_MAX", g)
	}
	if err := cmp.Or(metrichistory.CheckPattern(spec), score.CheckScore(spec), score.CheckOver(spec), score.CheckPer(spec), stoprule.Check(spec), configfile.CheckJob(spec)); err != nil {
		return request.Invalid("%v", err)
	}
	return nil
}

// CheckRange requires v to be between 0 and most.
func CheckRange(field string, v, most int64) error {
	if v < 0 {
		return request.Invalid("%s %d must not be negative", field, v)
	}
	if v > most {
		return request.Invalid("%s %d is too large: at most %d", field, v, most)
	}
	return nil
}

func checkRetry(spec *volleyv1.JobSpec) error {
	if n := len(spec.GetRetry().GetRules()); n > maxRules {
		return request.Invalid("retry.rules has %d entries, at most %d are allowed", n, maxRules)
	}
	for n, rule := range spec.GetRetry().GetRules() {
		patterns := []string{rule.GetOnExitCode(), rule.GetOnReason(), rule.GetOnStatusReason()}
		for _, pattern := range patterns {
			if star := strings.IndexByte(pattern, '*'); len(pattern) > maxPattern || star >= 0 && star != len(pattern)-1 {
				return request.Invalid("retry.rules[%d]: pattern %q: at most %d characters, '*' only at the end", n, request.Clip(pattern), maxPattern)
			}
		}
		if strings.Join(patterns, "") == "" {
			return request.Invalid("retry.rules[%d] has no condition: give one of on_exit_code, on_reason and on_status_reason", n)
		}
		if p := rule.GetOnExitCode(); p != "" && !exitCodeRE.MatchString(p) {
			return request.Invalid("retry.rules[%d].on_exit_code %q must be a number, optionally followed by '*'", n, request.Clip(p))
		}
		if a := rule.GetAction(); a != volleyv1.RetryAction_RETRY_ACTION_RETRY && a != volleyv1.RetryAction_RETRY_ACTION_EXIT {
			return request.Invalid("retry.rules[%d].action %s must be RETRY or EXIT", n, a)
		}
	}
	return nil
}

func checkDepends(spec *volleyv1.JobSpec) error {
	if n := len(spec.GetDependsOn()); n > state.MaxDepends(spec) {
		return request.Invalid("dependsOn has %d entries, at most %d are allowed", n, state.MaxDepends(spec))
	}
	what := "a single job"
	if spec.GetMultiNode() != nil {
		what = "a multi-node job"
	}
	for n, d := range spec.GetDependsOn() {
		switch d.GetType() {
		case volleyv1.DependencyType_DEPENDENCY_TYPE_UNSPECIFIED, volleyv1.DependencyType_DEPENDENCY_TYPE_WHOLE, volleyv1.DependencyType_DEPENDENCY_TYPE_ENDED:
		case volleyv1.DependencyType_DEPENDENCY_TYPE_FAILED, volleyv1.DependencyType_DEPENDENCY_TYPE_STARTED:
			if d.GetGivesRecords() {
				return request.Invalid("dependsOn[%d]: a job whose results this one reads must have succeeded or ended, and the type is %s", n, d.GetType())
			}
		case volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N:
			if spec.GetSpace() == nil {
				return request.Invalid("dependsOn[%d]: N_TO_N is for array jobs, and this is %s", n, what)
			}
		case volleyv1.DependencyType_DEPENDENCY_TYPE_SEQUENTIAL:
			if d.GetJobId() != "" {
				return request.Invalid("dependsOn[%d]: SEQUENTIAL orders the tasks of this job: it takes no job, not %q", n, request.Clip(d.GetJobId()))
			}
			if spec.GetSpace() == nil {
				return request.Invalid("dependsOn[%d]: SEQUENTIAL is for array jobs, and this is %s", n, what)
			}
			continue
		default:
			return request.Invalid("dependsOn[%d]: type %s is not known", n, d.GetType())
		}
		if d.GetJobId() == "" {
			return request.Invalid("dependsOn[%d] names no job", n)
		}
	}
	return nil
}

func checkInputs(spec *volleyv1.JobSpec) error {
	if err := checkEnvironment(spec); err != nil {
		return err
	}
	if len(spec.GetBundles()) > len(spec.GetInputs()) {
		return request.Invalid("bundles: there are %d for %d inputs", len(spec.GetBundles()), len(spec.GetInputs()))
	}
	seen := make(map[string]bool, len(spec.GetInputs()))
	start, layout := sharding.StartSubdir(spec), spec.GetLayout()
	for _, dir := range append([]string{layout.GetUvProject()}, layout.GetEditableDirs()...) {
		if escapesRoot(path.Join(start, "x"), dir) {
			return request.Invalid("layout: %q must be relative and must not lead out of the job's directory", request.Clip(dir))
		}
	}
	for n, in := range spec.GetInputs() {
		p := in.GetPath()
		at := p // from the top of a task's directory
		if start != "" {
			at = path.Join(start, p)
		}
		switch {
		case p == "" || path.IsAbs(p) || path.Clean(p) != p || p == "." || at == "." || at == ".." || strings.HasPrefix(at, "../") || strings.Contains(p, "\x00"):
			return request.Invalid("inputs[%d]: path %q must be relative and must not lead out of the job's directory", n, request.Clip(p))
		case seen[at]:
			return request.Invalid("inputs[%d]: path %q is there twice", n, request.Clip(p))
		case len(in.GetDigest()) != sha256.Size:
			return request.Invalid("inputs[%d] %s: the digest has %d bytes, a SHA-256 has %d", n, request.Clip(p), len(in.GetDigest()), sha256.Size)
		case in.GetSize() < 0:
			return request.Invalid("inputs[%d] %s: size %d is negative", n, request.Clip(p), in.GetSize())
		case in.GetMode() > maxInputMode:
			return request.Invalid("inputs[%d] %s: mode %#o has more than permission bits", n, request.Clip(p), in.GetMode())
		case in.GetExternal() != "" && !path.IsAbs(in.GetExternal()) || strings.Contains(in.GetExternal(), "\x00"):
			return request.Invalid("inputs[%d] %s: external %q must be an absolute path", n, request.Clip(p), request.Clip(in.GetExternal()))
		case in.GetLink() != "" && escapesRoot(at, in.GetLink()):
			return request.Invalid("inputs[%d] %s: the link to %q must be relative and must not lead out of the job's directory", n, request.Clip(p), request.Clip(in.GetLink()))
		case in.GetBundle() > 0 && (in.GetExternal() == "" || int64(in.GetBundle()) > int64(len(spec.GetBundles()))):
			return request.Invalid("inputs[%d] %s: bundle %d needs external, and one of the job's %d bundles", n, request.Clip(p), in.GetBundle(), len(spec.GetBundles()))
		case moreThanOne(in.GetExternal() != "" || in.GetDirectory(), in.GetLink() != "", in.GetArchive()):
			return request.Invalid("inputs[%d] %s: set only one of link, archive, and external or directory", n, request.Clip(p))
		}
		seen[at] = true
	}
	return nil
}

// escapesRoot reports whether a symbolic link at the relative path at points
// outside the directory that the path is relative to.
func escapesRoot(at, to string) bool {
	in := path.Join(path.Dir(at), to) + "/"
	return path.IsAbs(to) || strings.HasPrefix(in, "../") || strings.Contains(to, "\x00")
}

func moreThanOne(list ...bool) bool {
	n := 0
	for _, yes := range list {
		if yes {
			n++
		}
	}
	return n > 1
}

func checkLabels(spec *volleyv1.JobSpec) error { return CheckLabelList("labels", spec.GetLabels()) }

// CheckLabelList validates the labels in a field.
func CheckLabelList(field string, labels []*volleyv1.Label) error {
	if n := len(labels); n > maxLabels {
		return request.Invalid("%s has %d entries, at most %d are allowed", field, n, maxLabels)
	}
	seen := map[string]bool{}
	for n, l := range labels {
		switch {
		case l.GetKey() == "" || len(l.GetKey()) > maxLabelKey || strings.Contains(l.GetKey(), "="):
			return request.Invalid("%s[%d]: key %q must have 1 to %d bytes and no '='", field, n, request.Clip(l.GetKey()), maxLabelKey)
		case len(l.GetValue()) > maxLabelValue:
			return request.Invalid("%s[%d] %s: the value has %d bytes, at most %d are allowed", field, n, l.GetKey(), len(l.GetValue()), maxLabelValue)
		case seen[l.GetKey()]:
			return request.Invalid("%s[%d]: key %q is there twice", field, n, l.GetKey())
		}
		seen[l.GetKey()] = true
	}
	return nil
}

// Bounds of a task's resource request, the same as in the job file.
const (
	maxGPU     = 4096
	minShare   = 10
	wholeShare = 1000
	maxModel   = 128
)

// checkTaskResources validates the resource request of the job's tasks.
func checkTaskResources(spec *volleyv1.JobSpec) error {
	return checkResources("resources", spec.GetResources(), spec.GetSpace() != nil)
}

func checkResources(field string, r *volleyv1.Resources, array bool) error {
	for _, f := range []struct {
		name       string
		value, max int64
	}{
		{"cpu_milli", r.GetCpuMilli(), math.MaxInt64},
		{"memory_bytes", r.GetMemoryBytes(), math.MaxInt64},
		{"disk_bytes", r.GetDiskBytes(), math.MaxInt64},
		{"gpu", r.GetGpu(), maxGPU},
		{"gpu_request.memory_bytes", r.GetGpuRequest().GetMemoryBytes(), math.MaxInt64},
	} {
		if f.value == 0 {
			continue // without making the field's name
		}
		if err := CheckRange(field+"."+f.name, f.value, f.max); err != nil {
			return err
		}
	}
	g := r.GetGpuRequest()
	if g == nil {
		return nil
	}
	field += ".gpu_request"
	share := g.GetShareMilli()
	switch {
	case r.GetGpu() == 0:
		return request.Invalid("%s describes a task's GPUs, but resources.gpu is 0: give it 1 or more", field)
	case share != 0 && (share < minShare || share > wholeShare):
		return request.Invalid("%s.share_milli %d must be from %d to %d, or 0 for a whole device", field, share, minShare, wholeShare)
	case len(g.GetModel()) > maxModel || !utf8.ValidString(g.GetModel()) || strings.ContainsFunc(g.GetModel(), unicode.IsControl):
		return request.Invalid("%s.model %q must be at most %d bytes of text: words of the device's name", field, request.Clip(g.GetModel()), maxModel)
	case g.GetMigProfile() != "" && !sharding.IsMIGProfile(g.GetMigProfile()):
		return request.Invalid("%s.mig_profile %q is not a profile such as 1g.18gb", field, request.Clip(g.GetMigProfile()))
	case g.GetMigProfile() != "" && (g.GetAuto() || share != 0 && share != wholeShare):
		return request.Invalid("%s.mig_profile %s is already a part of a GPU: it takes no share_milli and no auto", field, g.GetMigProfile())
	case g.GetMigProfile() != "" && g.GetMemoryBytes() != 0:
		return request.Invalid("%s.mig_profile %s determines the memory: it takes no memory_bytes", field, g.GetMigProfile())
	case g.GetAuto() && !array:
		return request.Invalid("%s.auto learns from the first tasks of an array, but this job is not an array: set share_milli", field)
	case g.GetAuto() && (r.GetGpu() != 1 || share != 0 || g.GetMemoryBytes() != 0):
		return request.Invalid("%s.auto measures the share and memory of one GPU: it takes gpu = 1, no share_milli and no memory_bytes", field)
	}
	return nil
}

func checkPlacement(spec *volleyv1.JobSpec) error {
	p := spec.GetPlacement()
	for _, f := range []struct{ field, value string }{{"pool", p.GetPool()}, {"zone", p.GetZone()}} {
		if f.value != "" && !NameRE.MatchString(f.value) {
			return request.Invalid("placement.%s %q: 1 to 128 letters, digits, '-', '_' and '.', beginning with a letter or digit", f.field, request.Clip(f.value))
		}
	}
	if _, ok := volleyv1.PlacementStrategy_name[int32(p.GetStrategy())]; !ok {
		return request.Invalid("placement.strategy %s is not known", p.GetStrategy())
	}
	return CheckLabelList("placement.labels", p.GetLabels())
}

// checkMultiNode validates a multi-node job, and the program, environment and
// resources of each of its groups.
func checkMultiNode(spec *volleyv1.JobSpec) error {
	m := spec.GetMultiNode()
	if m == nil {
		return nil
	}
	if err := sharding.CheckRanks(spec); err != nil {
		return request.Invalid("%s", err)
	}
	for n, g := range m.GetGroups() {
		field := sharding.GroupField(n)
		if err := checkProgram(field, g.GetCommand(), g.GetRun()); err != nil {
			return err
		}
		if err := checkJobEnv(spec, field, g.GetEnv()); err != nil {
			return err
		}
		if err := checkResources(field+"resources", g.GetResources(), false); err != nil {
			return err
		}
	}
	return nil
}

// maxKeptCheckpoints bounds the checkpoints kept per task, because one small
// object lists them all.
const maxKeptCheckpoints = 1000

func checkCheckpoint(spec *volleyv1.JobSpec) error {
	c := spec.GetCheckpoint()
	if c == nil {
		return nil
	}
	if isWhole := c.GetDir() != "" && filepath.Clean(c.GetDir()) == "."; isWhole != c.GetWholeDir() {
		c.WholeDir = isWhole
	}
	if err := resumeargs.Check(spec); err != nil {
		return request.Invalid("checkpoint.resume_args: %v", err)
	}
	switch dir := c.GetDir(); {
	case c.GetRank0Saves() && (spec.GetMultiNode() == nil || c.GetOwnRanks()):
		return request.Invalid("checkpoint.rank0_saves is for multi-node jobs without own_ranks")
	case sharding.RanksCommitTogether(spec) && (c.GetWholeDir() || len(c.GetResumeArgs()) > 0):
		return request.Invalid(`in a multi-node job, checkpoint.resume_args and the directory "." need rank0_saves`)
	case strings.Contains(strings.Join(c.GetResumeArgs(), "")+c.GetResumeIf(), "\x00"):
		return request.Invalid("checkpoint.resume_args or resume_if has a NUL byte, which cannot be passed to a program")
	case c.GetMatchIndex() && len(c.GetMatchParams()) > 0:
		return request.Invalid("checkpoint.match_index and checkpoint.match_params exclude each other")
	case sharding.RanksCommitTogether(spec) && c.GetEveryMs() != 0:
		return request.Invalid("checkpoint.every_ms and multi_node exclude each other: the ranks decide when to save")
	case spec.GetMultiNode() != nil && c.GetSignal()+c.GetHook() != "":
		return request.Invalid("checkpoint.signal and checkpoint.hook exclude multi_node: the ranks decide when to save")
	case c.GetOwnRanks() && (spec.GetMultiNode() == nil || sharding.MinNodes(spec.GetMultiNode()) != spec.GetMultiNode().GetNodes()):
		return request.Invalid("checkpoint.own_ranks is for multi-node jobs with a fixed number of nodes")
	case spec.GetWorkdir() != "":
		return request.Invalid("checkpoint needs a separate working directory for each task, but workdir %q is shared", request.Clip(spec.GetWorkdir()))
	case dir != "" && (!filepath.IsLocal(dir) || strings.Contains(dir, "\x00")):
		return request.Invalid("checkpoint.dir %q must be below the working directory", request.Clip(dir))
	case c.GetEveryMs() != 0 && c.GetEveryMs() < 1000:
		return request.Invalid("checkpoint.every_ms %d must be at least 1000", c.GetEveryMs())
	case c.GetKeepBest() > 0 && spec.GetMetric() == nil:
		return request.Invalid("checkpoint.keep_best needs the job's metric to rank by")
	case c.GetSignal() != "" && c.GetHook() != "":
		return request.Invalid("checkpoint.signal and checkpoint.hook exclude each other")
	case strings.Contains(c.GetHook(), "\x00"):
		return request.Invalid("checkpoint.hook %q has a NUL byte, which cannot be passed to a program", request.Clip(c.GetHook()))
	case c.GetSignal() != "" && !isCatchableSignal(c.GetSignal()):
		return request.Invalid("checkpoint.signal %q is not a signal that a program can catch: want a name such as SIGUSR1", request.Clip(c.GetSignal()))
	}
	if err := CheckRange("checkpoint.every_ms", c.GetEveryMs(), maxMillis); err != nil {
		return err
	}
	if err := CheckRange("checkpoint.keep_last", int64(c.GetKeepLast()), maxKeptCheckpoints); err != nil {
		return err
	}
	return CheckRange("checkpoint.keep_best", int64(c.GetKeepBest()), maxKeptCheckpoints)
}

func isCatchableSignal(signal string) bool {
	n := unix.SignalNum(signal)
	return n != 0 && n != unix.SIGKILL && n != unix.SIGSTOP
}

const (
	maxSecrets = 64
	// maxSecret is the most bytes that fit into one environment variable.
	maxSecret = 96 << 10
	// maxLogin bounds Secret.login, in bytes.
	maxLogin = 64
)

// CheckSecrets validates the names and values of the secrets of a job.
func CheckSecrets(spec *volleyv1.JobSpec) error {
	if n := len(spec.GetSecrets()); n > maxSecrets {
		return request.Invalid("secrets has %d entries, at most %d are allowed", n, maxSecrets)
	}
	names := map[string]string{}
	for _, e := range spec.GetEnv() {
		names[e.GetName()] = "env"
	}
	for n, v := range spec.GetSecrets() {
		if err := checkVariable("secrets", n, v.GetName()); err != nil && !isSecretForWorker(spec, v.GetName()) {
			return err
		}
		maxBytes := maxSecret
		if v.GetName() == shellenv.Secret {
			maxBytes = shellenv.MaxSecretBytes
		}
		switch other := names[v.GetName()]; {
		case other != "":
			return request.Invalid("secrets[%d] %s is in %s already", n, request.Clip(v.GetName()), other)
		case strings.Contains(v.GetValue(), "\x00"):
			return request.Invalid("secrets[%d] %s has a NUL byte, which an environment variable cannot hold", n, request.Clip(v.GetName()))
		case len(v.GetValue()) > maxBytes:
			return request.Invalid("secrets[%d] %s has %d bytes, at most %d are allowed", n, request.Clip(v.GetName()), len(v.GetValue()), maxBytes)
		case len(v.GetLogin()) > maxLogin:
			return request.Invalid("secrets[%d] %s: login has %d bytes, at most %d are allowed", n, request.Clip(v.GetName()), len(v.GetLogin()), maxLogin)
		case len(v.GetSealed()) > 0:
			// Otherwise anyone who has seen a journal could submit a job that prints
			// its secrets.
			return request.Invalid("secrets[%d] %s: sealed is set by the coordinator only", n, request.Clip(v.GetName()))
		}
		names[v.GetName()] = "secrets"
	}
	return nil
}

// isSecretForWorker reports whether a name is that of one of Volley's own secrets, for which the job has a use.
func isSecretForWorker(spec *volleyv1.JobSpec, name string) bool {
	switch m := spec.GetSpace().GetMap(); name {
	case remote.CredentialsSecret:
		places := []string{m.GetOver(), spec.GetOutputs().GetTo(), spec.GetResults().GetTo()}
		places = append(places, spec.GetResults().GetFileFolders()...)
		return slices.ContainsFunc(places, remote.IsURL) || len(m.GetFileColumns()) > 0
	case sharding.PackageSettingsSecret:
		return spec.GetEnvironment() != nil
	case imagespec.LoginSecret:
		return spec.GetContainer().GetImage().GetRepository() != ""
	}
	return false
}

// CheckRenewal validates UpdateJobRequest.s3_credentials.
func CheckRenewal(v *volleyv1.Secret) error {
	switch {
	case v.GetLogin() == "":
		return request.Invalid("s3_credentials.login is missing: it must be the job's s3_login")
	case len(v.GetValue()) > maxSecret:
		return request.Invalid("s3_credentials.value has %d bytes, at most %d are allowed", len(v.GetValue()), maxSecret)
	}
	if err := remote.CheckRenewal(v.GetValue()); err != nil {
		return request.Invalid("s3_credentials.value: %v", err)
	}
	return nil
}
