// SPDX-License-Identifier: Apache-2.0

package api

import (
	"crypto/sha256"
	"math"
	"path"
	"path/filepath"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/volley-batch/volley/internal/dataset/remote"
	"github.com/volley-batch/volley/internal/image/imagespec"
	"github.com/volley-batch/volley/internal/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

var (
	nameRE          = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,127}$`)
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
	maxAttempts   = 100
	maxRules      = 32
	maxPattern    = 512
	maxPriority   = 9999
	maxKey        = 255
	maxLabels     = 64
	maxLabelKey   = 128
	maxLabelValue = 256
	maxDepends    = 64
	maxInputMode  = 0o7777
	// maxOutputBytes is the most that a worker can keep of one stream.
	maxOutputBytes = 2 << 30
	// maxMillis is what a time.Duration can hold.
	maxMillis = math.MaxInt64 / 1_000_000
)

func checkIdempotencyKey(key string) error {
	if n := utf8.RuneCountInString(key); n > maxKey {
		return invalid("idempotency_key has %d characters, at most %d are allowed", n, maxKey)
	}
	return nil
}

// checkSpec validates a spec and returns its points, which the caller must
// close. The CLI has already validated the job file, with line and column; this
// protects against other clients.
func checkSpec(spec *volleyv1.JobSpec) (*points, error) {
	if spec == nil {
		return nil, invalid("spec is missing")
	}
	for _, check := range []func(*volleyv1.JobSpec) error{
		checkSize, checkCommand, checkSecrets, checkBounds, checkTaskResources, checkPlacement, checkMultiNode, checkRetry, checkDepends, checkInputs, checkLabels, checkLimitUses, checkCheckpoint, checkMap, checkContainer,
		checkDefinitionFields, checkAwsJob, checkProvenance,
	} {
		if err := check(spec); err != nil {
			return nil, err
		}
	}
	if sp := spec.GetSpace(); sp != nil && sp.GetKind() == nil {
		return nil, invalid("space is empty: give it array, sweep or map, or leave it out for a single task")
	}
	p, err := newPoints(spec)
	if err != nil {
		return nil, invalid("%v", err)
	}
	if n := p.size(); n == 0 || n > math.MaxInt64 {
		p.close()
		return nil, invalid("the job has %d tasks: 1 to 2^63-1 are possible", n)
	}
	if err := checkPlaceholders(spec, p); err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

func checkSize(spec *volleyv1.JobSpec) error {
	if n := len(spec.GetSpace().GetMap().GetManifest()); n > maxManifest {
		return invalid("map.manifest has %d bytes, at most %d are allowed: use fewer, larger files", n, maxManifest)
	}
	if n := proto.Size(spec); n > maxSpec {
		return invalid("the job has %d bytes, at most %d are allowed: put long tables into a file and map over it", n, maxSpec)
	}
	return nil
}

func checkCommand(spec *volleyv1.JobSpec) error {
	switch {
	case !nameRE.MatchString(spec.GetName()):
		return invalid("name %q: 1 to 128 letters, digits, '-', '_' and '.', beginning with a letter or digit", clip(spec.GetName()))
	case digitsRE.MatchString(spec.GetName()) && spec.GetAws() == nil: // AWS Batch allows it; such a job is found by its id only
		return invalid("name %q: a name of only digits would be mistaken for a job id", spec.GetName())
	case spec.GetQueue() != "" && !nameRE.MatchString(spec.GetQueue()):
		return invalid("queue %q: 1 to 128 letters, digits, '-', '_' and '.', beginning with a letter or digit", clip(spec.GetQueue()))
	case spec.GetMultiNode() == nil && (len(spec.GetCommand()) == 0) == (spec.GetRun() == ""):
		return invalid("exactly one of command and run must be given: command has %d words, run %d bytes", len(spec.GetCommand()), len(spec.GetRun()))
	}
	if err := checkProgram("", spec.GetCommand(), spec.GetRun()); err != nil {
		return err
	}
	if err := checkJobEnv(spec, "", spec.GetEnv()); err != nil {
		return err
	}
	for _, dir := range []struct{ field, value string }{{"workdir", spec.GetWorkdir()}, {"submit_dir", spec.GetSubmitDir()}, {"layout.start_dir", spec.GetLayout().GetStartDir()}} {
		if dir.value != "" && !path.IsAbs(dir.value) || strings.Contains(dir.value, "\x00") {
			return invalid("%s %q must be an absolute path", dir.field, clip(dir.value))
		}
	}
	return nil
}

// checkProgram validates a command or script. field prefixes the field names in
// errors.
func checkProgram(field string, command []string, run string) error {
	switch {
	case len(command) > 0 && run != "":
		return invalid("%scommand and %srun exclude each other: command has %d words, run %d bytes", field, field, len(command), len(run))
	case len(command) > 0 && command[0] == "":
		return invalid("%scommand[0] is empty: it names the program", field)
	case strings.Contains(run, "\x00"):
		return invalid("%srun %q has a NUL byte, which cannot be passed to a program", field, clip(run))
	}
	for n, word := range command {
		if strings.Contains(word, "\x00") {
			return invalid("%scommand[%d] %q has a NUL byte, which cannot be passed to a program", field, n, clip(word))
		}
	}
	return nil
}

func checkEnv(field string, env []*volleyv1.EnvVar) error {
	for n, e := range env {
		if err := checkVariable(field+"env", n, e.GetName()); err != nil {
			return err
		}
		switch {
		case strings.Contains(e.GetValue(), "\x00"):
			return invalid("%senv.%s %q has a NUL byte, which cannot be passed to a program", field, e.GetName(), clip(e.GetValue()))
		}
	}
	return nil
}

// checkVariable validates the name of an environment variable, the n-th of the list field.
func checkVariable(field string, n int, name string) error {
	switch {
	case name == "" || strings.ContainsAny(name, "=\x00"):
		return invalid("%s[%d] %q is not the name of an environment variable: it is empty, or has an '=' or a NUL byte", field, n, clip(name))
	case strings.HasPrefix(name, "VOLLEY_") && !limitVariableRE.MatchString(name):
		return invalid("%s[%d] %s: names that begin with VOLLEY_ are set by volley itself: choose another", field, n, clip(name))
	}
	return nil
}

func checkBounds(spec *volleyv1.JobSpec) error {
	for _, f := range []struct {
		field      string
		value, max int64
	}{
		{"timeout_ms", spec.GetTimeoutMs(), maxMillis},
		{"grace_ms", spec.GetGraceMs(), maxMillis},
		{"max_output_bytes", spec.GetMaxOutputBytes(), maxOutputBytes},
		{"estimate_ms", spec.GetEstimateMs(), maxMillis},
		{"priority", int64(spec.GetPriority()), maxPriority},
		{"retry.attempts", int64(spec.GetRetry().GetAttempts()), maxAttempts},
	} {
		if err := checkRange(f.field, f.value, f.max); err != nil {
			return err
		}
	}
	m := spec.GetMetric()
	switch g := m.GetGoal(); {
	case m == nil:
	case m.GetName() == "" || len(m.GetName()) > maxLabelKey:
		return invalid("metric.name %q must have 1 to %d bytes", clip(m.GetName()), maxLabelKey)
	case g != volleyv1.Goal_GOAL_MIN && g != volleyv1.Goal_GOAL_MAX:
		return invalid("metric.goal %s must be GOAL_MIN or GOAL_MAX", g)
	}
	return nil
}

// checkRange requires v to be between 0 and most.
func checkRange(field string, v, most int64) error {
	if v < 0 {
		return invalid("%s %d must not be negative", field, v)
	}
	if v > most {
		return invalid("%s %d is too large: at most %d", field, v, most)
	}
	return nil
}

func checkRetry(spec *volleyv1.JobSpec) error {
	if n := len(spec.GetRetry().GetRules()); n > maxRules {
		return invalid("retry.rules has %d entries, at most %d are allowed", n, maxRules)
	}
	for n, rule := range spec.GetRetry().GetRules() {
		patterns := []string{rule.GetOnExitCode(), rule.GetOnReason(), rule.GetOnStatusReason()}
		for _, pattern := range patterns {
			if star := strings.IndexByte(pattern, '*'); len(pattern) > maxPattern || star >= 0 && star != len(pattern)-1 {
				return invalid("retry.rules[%d]: pattern %q: at most %d characters, '*' only at the end", n, clip(pattern), maxPattern)
			}
		}
		if strings.Join(patterns, "") == "" {
			return invalid("retry.rules[%d] has no condition: give one of on_exit_code, on_reason and on_status_reason", n)
		}
		if p := rule.GetOnExitCode(); p != "" && !exitCodeRE.MatchString(p) {
			return invalid("retry.rules[%d].on_exit_code %q must be a number, optionally followed by '*'", n, clip(p))
		}
		if a := rule.GetAction(); a != volleyv1.RetryAction_RETRY_ACTION_RETRY && a != volleyv1.RetryAction_RETRY_ACTION_EXIT {
			return invalid("retry.rules[%d].action %s must be RETRY or EXIT", n, a)
		}
	}
	return nil
}

func checkDepends(spec *volleyv1.JobSpec) error {
	if n := len(spec.GetDependsOn()); n > maxDepends {
		return invalid("dependsOn has %d entries, at most %d are allowed", n, maxDepends)
	}
	what := "a single job"
	if spec.GetMultiNode() != nil {
		what = "a multi-node job"
	}
	for n, d := range spec.GetDependsOn() {
		switch d.GetType() {
		case volleyv1.DependencyType_DEPENDENCY_TYPE_UNSPECIFIED, volleyv1.DependencyType_DEPENDENCY_TYPE_WHOLE:
		case volleyv1.DependencyType_DEPENDENCY_TYPE_N_TO_N:
			if spec.GetSpace() == nil {
				return invalid("dependsOn[%d]: N_TO_N is for array jobs, and this is %s", n, what)
			}
		case volleyv1.DependencyType_DEPENDENCY_TYPE_SEQUENTIAL:
			if d.GetJobId() != "" {
				return invalid("dependsOn[%d]: SEQUENTIAL orders the tasks of this job: it takes no job, not %q", n, clip(d.GetJobId()))
			}
			if spec.GetSpace() == nil {
				return invalid("dependsOn[%d]: SEQUENTIAL is for array jobs, and this is %s", n, what)
			}
			continue
		default:
			return invalid("dependsOn[%d]: type %s is not known", n, d.GetType())
		}
		if d.GetJobId() == "" {
			return invalid("dependsOn[%d] names no job", n)
		}
	}
	return nil
}

func checkInputs(spec *volleyv1.JobSpec) error {
	seen := map[string]bool{}
	start, layout := sharding.StartSubdir(spec), spec.GetLayout()
	for _, dir := range append([]string{layout.GetUvProject()}, layout.GetEditableDirs()...) {
		if escapesRoot(path.Join(start, "x"), dir) {
			return invalid("layout: %q must be relative and must not lead out of the job's directory", clip(dir))
		}
	}
	for n, in := range spec.GetInputs() {
		p := in.GetPath()
		at := path.Join(start, p) // from the top of a task's directory
		switch {
		case p == "" || path.IsAbs(p) || path.Clean(p) != p || p == "." || at == "." || at == ".." || strings.HasPrefix(at, "../") || strings.Contains(p, "\x00"):
			return invalid("inputs[%d]: path %q must be relative and must not lead out of the job's directory", n, clip(p))
		case seen[at]:
			return invalid("inputs[%d]: path %q is there twice", n, clip(p))
		case len(in.GetDigest()) != sha256.Size:
			return invalid("inputs[%d] %s: the digest has %d bytes, a SHA-256 has %d", n, clip(p), len(in.GetDigest()), sha256.Size)
		case in.GetSize() < 0:
			return invalid("inputs[%d] %s: size %d is negative", n, clip(p), in.GetSize())
		case in.GetMode() > maxInputMode:
			return invalid("inputs[%d] %s: mode %#o has more than permission bits", n, clip(p), in.GetMode())
		case in.GetExternal() != "" && !path.IsAbs(in.GetExternal()) || strings.Contains(in.GetExternal(), "\x00"):
			return invalid("inputs[%d] %s: external %q must be an absolute path", n, clip(p), clip(in.GetExternal()))
		case in.GetLink() != "" && escapesRoot(at, in.GetLink()):
			return invalid("inputs[%d] %s: the link to %q must be relative and must not lead out of the job's directory", n, clip(p), clip(in.GetLink()))
		case moreThanOne(in.GetExternal() != "" || in.GetDirectory(), in.GetLink() != "", in.GetArchive()):
			return invalid("inputs[%d] %s: set only one of link, archive, and external or directory", n, clip(p))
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

func checkLabels(spec *volleyv1.JobSpec) error { return checkLabelList("labels", spec.GetLabels()) }

func checkLabelList(field string, labels []*volleyv1.Label) error {
	if n := len(labels); n > maxLabels {
		return invalid("%s has %d entries, at most %d are allowed", field, n, maxLabels)
	}
	seen := map[string]bool{}
	for n, l := range labels {
		switch {
		case l.GetKey() == "" || len(l.GetKey()) > maxLabelKey || strings.Contains(l.GetKey(), "="):
			return invalid("%s[%d]: key %q must have 1 to %d bytes and no '='", field, n, clip(l.GetKey()), maxLabelKey)
		case len(l.GetValue()) > maxLabelValue:
			return invalid("%s[%d] %s: the value has %d bytes, at most %d are allowed", field, n, l.GetKey(), len(l.GetValue()), maxLabelValue)
		case seen[l.GetKey()]:
			return invalid("%s[%d]: key %q is there twice", field, n, l.GetKey())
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
		{"gpu", r.GetGpu(), maxGPU},
		{"gpu_request.memory_bytes", r.GetGpuRequest().GetMemoryBytes(), math.MaxInt64},
	} {
		if f.value == 0 {
			continue // without making the field's name
		}
		if err := checkRange(field+"."+f.name, f.value, f.max); err != nil {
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
		return invalid("%s describes a task's GPUs, but resources.gpu is 0: give it 1 or more", field)
	case share != 0 && (share < minShare || share > wholeShare):
		return invalid("%s.share_milli %d must be from %d to %d, or 0 for a whole device", field, share, minShare, wholeShare)
	case len(g.GetModel()) > maxModel || !utf8.ValidString(g.GetModel()) || strings.ContainsFunc(g.GetModel(), unicode.IsControl):
		return invalid("%s.model %q must be at most %d bytes of text: words of the device's name", field, clip(g.GetModel()), maxModel)
	case g.GetMigProfile() != "" && !sharding.IsMIGProfile(g.GetMigProfile()):
		return invalid("%s.mig_profile %q is not a profile such as 1g.18gb", field, clip(g.GetMigProfile()))
	case g.GetMigProfile() != "" && (g.GetAuto() || share != 0 && share != wholeShare):
		return invalid("%s.mig_profile %s is already a part of a GPU: it takes no share_milli and no auto", field, g.GetMigProfile())
	case g.GetMigProfile() != "" && g.GetMemoryBytes() != 0:
		return invalid("%s.mig_profile %s determines the memory: it takes no memory_bytes", field, g.GetMigProfile())
	case g.GetAuto() && !array:
		return invalid("%s.auto learns from the first tasks of an array, but this job is not an array: set share_milli", field)
	case g.GetAuto() && (r.GetGpu() != 1 || share != 0 || g.GetMemoryBytes() != 0):
		return invalid("%s.auto measures the share and memory of one GPU: it takes gpu = 1, no share_milli and no memory_bytes", field)
	}
	return nil
}

func checkPlacement(spec *volleyv1.JobSpec) error {
	p := spec.GetPlacement()
	for _, f := range []struct{ field, value string }{{"pool", p.GetPool()}, {"zone", p.GetZone()}} {
		if f.value != "" && !nameRE.MatchString(f.value) {
			return invalid("placement.%s %q: 1 to 128 letters, digits, '-', '_' and '.', beginning with a letter or digit", f.field, clip(f.value))
		}
	}
	if _, ok := volleyv1.PlacementStrategy_name[int32(p.GetStrategy())]; !ok {
		return invalid("placement.strategy %s is not known", p.GetStrategy())
	}
	return checkLabelList("placement.labels", p.GetLabels())
}

// checkMultiNode validates a multi-node job, and the program, environment and
// resources of each of its groups.
func checkMultiNode(spec *volleyv1.JobSpec) error {
	m := spec.GetMultiNode()
	if m == nil {
		return nil
	}
	if err := sharding.CheckRanks(spec); err != nil {
		return invalid("%s", err)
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
	switch dir := c.GetDir(); {
	case spec.GetMultiNode() != nil && c.GetEveryMs() != 0:
		return invalid("checkpoint.every_ms and multi_node exclude each other: the ranks decide when to save")
	case spec.GetMultiNode() != nil && c.GetSignal()+c.GetHook() != "":
		return invalid("checkpoint.signal and checkpoint.hook exclude multi_node: the ranks decide when to save")
	case c.GetOwnRanks() && (spec.GetMultiNode() == nil || sharding.MinNodes(spec.GetMultiNode()) != spec.GetMultiNode().GetNodes()):
		return invalid("checkpoint.own_ranks is for multi-node jobs with a fixed number of nodes")
	case spec.GetWorkdir() != "":
		return invalid("checkpoint needs a separate working directory for each task, but workdir %q is shared", clip(spec.GetWorkdir()))
	case dir != "" && (!filepath.IsLocal(dir) || filepath.Clean(dir) == "." || strings.Contains(dir, "\x00")):
		return invalid("checkpoint.dir %q must be below the working directory", clip(dir))
	case c.GetEveryMs() != 0 && c.GetEveryMs() < 1000:
		return invalid("checkpoint.every_ms %d must be at least 1000", c.GetEveryMs())
	case c.GetKeepBest() > 0 && spec.GetMetric() == nil:
		return invalid("checkpoint.keep_best needs the job's metric to rank by")
	case c.GetSignal() != "" && c.GetHook() != "":
		return invalid("checkpoint.signal and checkpoint.hook exclude each other")
	case strings.Contains(c.GetHook(), "\x00"):
		return invalid("checkpoint.hook %q has a NUL byte, which cannot be passed to a program", clip(c.GetHook()))
	case c.GetSignal() != "" && !isCatchableSignal(c.GetSignal()):
		return invalid("checkpoint.signal %q is not a signal that a program can catch: want a name such as SIGUSR1", clip(c.GetSignal()))
	}
	if err := checkRange("checkpoint.every_ms", c.GetEveryMs(), maxMillis); err != nil {
		return err
	}
	if err := checkRange("checkpoint.keep_last", int64(c.GetKeepLast()), maxKeptCheckpoints); err != nil {
		return err
	}
	return checkRange("checkpoint.keep_best", int64(c.GetKeepBest()), maxKeptCheckpoints)
}

func isCatchableSignal(signal string) bool {
	n := unix.SignalNum(signal)
	return n != 0 && n != unix.SIGKILL && n != unix.SIGSTOP
}

const (
	maxSecrets = 64
	// maxSecret is the most bytes that fit into one environment variable.
	maxSecret = 96 << 10
)

func checkSecrets(spec *volleyv1.JobSpec) error {
	if n := len(spec.GetSecrets()); n > maxSecrets {
		return invalid("secrets has %d entries, at most %d are allowed", n, maxSecrets)
	}
	names := map[string]string{}
	for _, e := range spec.GetEnv() {
		names[e.GetName()] = "env"
	}
	for n, v := range spec.GetSecrets() {
		forWorker := v.GetName() == remote.CredentialsSecret && remote.IsURL(spec.GetSpace().GetMap().GetOver()) ||
			v.GetName() == imagespec.LoginSecret && spec.GetContainer().GetImage().GetRepository() != ""
		if err := checkVariable("secrets", n, v.GetName()); err != nil && !forWorker {
			return err
		}
		switch other := names[v.GetName()]; {
		case other != "":
			return invalid("secrets[%d] %s is in %s already", n, clip(v.GetName()), other)
		case strings.Contains(v.GetValue(), "\x00"):
			return invalid("secrets[%d] %s has a NUL byte, which an environment variable cannot hold", n, clip(v.GetName()))
		case len(v.GetValue()) > maxSecret:
			return invalid("secrets[%d] %s has %d bytes, at most %d are allowed", n, clip(v.GetName()), len(v.GetValue()), maxSecret)
		case len(v.GetSealed()) > 0:
			// Otherwise anyone who has seen a journal could submit a job that prints
			// its secrets.
			return invalid("secrets[%d] %s: sealed is set by the coordinator only", n, clip(v.GetName()))
		}
		names[v.GetName()] = "secrets"
	}
	return nil
}

// withoutSecrets returns the spec for responses: its secrets have names only.
func withoutSecrets(spec *volleyv1.JobSpec) *volleyv1.JobSpec {
	if len(spec.GetSecrets()) == 0 {
		return spec
	}
	// Not a clone: a spec may have a manifest of megabytes.
	out := &volleyv1.JobSpec{}
	m := out.ProtoReflect()
	spec.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		m.Set(f, v)
		return true
	})
	out.Secrets = nil
	for _, v := range spec.GetSecrets() {
		out.Secrets = append(out.Secrets, &volleyv1.Secret{Name: v.GetName()})
	}
	return out
}
