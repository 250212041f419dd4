// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/environment"
	"github.com/volley-batch/volley/internal/image"
	"github.com/volley-batch/volley/internal/job/project"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// MaxFileBytes is the size of the largest job file. Longer lists of points
// belong in a table (`sampler: file`).
const MaxFileBytes = 4 << 20

// Options configures Load. The zero value is what `volley run` uses.
type Options struct {
	// Set holds overrides such as `sweep.points=64`, applied in order to the
	// parsed file before it is checked. The value is YAML.
	Set []string
	// Line is nil unless the job was typed as one line. Only LoadCommand takes it.
	Line *Line
	// Script is what LoadScript loads, and nil for other jobs.
	Script *Script
	// FindMachineSize returns the CPUs and the memory that tasks can get on this machine, or at least those wanted.
	// Default: no Script is cut to fit.
	FindMachineSize func(ctx context.Context, wanted *volleyv1.Resources) *volleyv1.Resources
	// ListQueues returns the names of the cluster's queues, for the partition of a Script. Default: it has none.
	ListQueues func(context.Context) []string
	// Env adds variables to those of the file, or replaces them: NAME=VALUE, or
	// NAME as in `passEnv`. VALUE may have placeholders if the job is an array,
	// a sweep, a map or a multi-node job. Secrets are names as in `secrets`.
	Env, Secrets []string
	// Params are values for Ref::NAME, and Tags add to the job's tags or replace them: NAME=VALUE.
	Params, Tags []string
	// Day is what {day} stands for in a flow, or in a job with a schedule that runs once. Empty: today's business day.
	Day string
	// Notify names receivers, in addition to those of the file.
	Notify []string
	// Register asks for Loaded.Definition. Params are defaults then, and variables are not looked up.
	Register bool
	// Image replaces the name of the job's image, and Mounts adds to its mounts: SOURCE:TARGET[:ro]. Paths in
	// them are relative to the current directory.
	Image  string
	Mounts []string
	// LoadedImages returns the images that the cluster keeps under a name. They win over a registry.
	// Default: none.
	LoadedImages func(context.Context) ([]*volleyv1.Image, error)
	// FindJob returns the spec of the job that an id or name means to a job file in dir, for the best points of
	// that job. Default: there is none.
	FindJob func(ctx context.Context, reference, dir string) (*volleyv1.JobSpec, error)
	// DryRun says that the job will not run, so its image is not remembered as the folder's last.
	DryRun bool
	// Stdin is a file to connect to the command's standard input. Only
	// LoadCommand uses it.
	Stdin string
	// FileBytes is the size above which an input is used in place instead of
	// being snapshotted. Default: 64 MiB.
	FileBytes int64
	// SnapshotBytes bounds the sum of the snapshotted inputs.
	// Default: 256 MiB.
	SnapshotBytes int64
	// SnapshotFiles bounds the number of inputs. Default: 10,000.
	SnapshotFiles int
	// ArchiveBytes is the size above which an environment is used in place.
	// Default: 1 GiB.
	ArchiveBytes int64
	// CacheDir is where the digests of environments and images are cached. Default: below
	// the user's cache directory.
	CacheDir string
	// Reread reads files although their digests are cached, and replaces those.
	Reread bool
	// Getenv looks up the variables that `passEnv` and `secrets` name. Default:
	// os.LookupEnv.
	Getenv func(name string) (value string, ok bool)
	// environ lists the variables to ask Getenv for. nil: os.Environ().
	environ []string
	// SendData says that the nodes are not expected to see this machine's files, so the caller sends Loaded.UnsentData.
	SendData bool
	// RecordFiles are files and folders that records of the map name, and that their identities cover already.
	// Tasks get the relative ones.
	RecordFiles []string
	// KeptColumns is the argument `keep` of the Python package's map_batches. nil: that has not made the job.
	KeptColumns *dataset.KeptColumns
	// Remote says that the job is submitted to a remote coordinator, whose
	// workers have neither the PATH nor the files of this process.
	Remote bool
	// PlansUnits says that the caller plans large sources by unit: see dataset.Built.PlanUnits.
	PlansUnits bool
	// KeepsTasksHere comes with PlansUnits. It reports whether this machine runs all jobs that name no pool or queue.
	KeepsTasksHere func() bool
	// SkipsDamagedFiles lets `onError: skip` leave out files of Parquet or tar that cannot be read, if the job has a
	// rule for that warning.
	SkipsDamagedFiles bool
	// On is the value of --on.
	On string
	// FindSlurmPool returns the pool in which a job with that placement.pool will run, or nil if that is none of
	// Slurm. Default: none is.
	FindSlurmPool func(ctx context.Context, pool string) *SlurmPool
	// Output are the files that this process prints to. They change during
	// submission, so they are inputs only if the job file names them. Default:
	// stdout and stderr.
	Output []fs.FileInfo
	// StateDir is the .volley that gets the job, which is never watched.
	StateDir string
	// WatchedEntries bounds the files and folders that are looked at below a watched path. Default: 100,000.
	WatchedEntries int
	// Cache keeps what was read for other job files of the same folder. Default: only the steps of a flow share one.
	Cache project.Cache

	// typedAs has Setting.Typed for some items of Set.
	typedAs map[string]string

	// scriptSecrets have the variables of a Script. They are added after those that the user has named.
	scriptSecrets []*volleyv1.Secret

	sharesCache   bool // other jobs have Cache too
	singleCommand bool // set by LoadCommand: it runs every time, so little is worth watching
}

// Loaded is a job, ready to be submitted. The caller closes it.
type Loaded struct {
	// Spec is complete: it has absolute directories, inputs with digests, the
	// table or data set, and the values of secrets. If it is deferred, see ReadRecords.
	Spec *volleyv1.JobSpec
	// SbatchOptions are the #SBATCH lines of its script that a new pool of Slurm takes.
	SbatchOptions []string
	// SbatchMachines is the maximum of such a pool if it has none; 0: the default.
	SbatchMachines uint32
	// UnheededDirectives are the directives of its batch script that have no effect where it runs, for the plan.
	UnheededDirectives []string
	// ScriptPool, which has no name, takes the place of the Slurm pool of --on for a batch script. nil: that stays.
	ScriptPool *volleyv1.Pool
	// Definition is what to register. It is nil without Options.Register.
	Definition *volleyv1.Definition
	// Schedule is what the key `schedule` says, with the name of the job and without a spec; nil without the key.
	Schedule *volleyv1.Schedule
	// Steps are those of a flow, whose Spec contains theirs; nil for other jobs.
	Steps []*Loaded
	// Size is the number of tasks.
	Size uint64
	// Array says that the job is an array job, even of size 1.
	Array bool
	// Data has the blobs of a map's data set, which the coordinator needs before
	// the job is planned; nil for other jobs.
	Data *dataset.Built
	// LocalImage has the layers of an image from a file or directory, which the coordinator needs before the job
	// is submitted; nil for other jobs.
	LocalImage *image.Local
	// Inputs are the files behind Spec.Inputs, in the same order.
	Inputs []InputFile
	// EnvironmentFiles are the paths of sharding.EnvironmentFiles, in the same order.
	EnvironmentFiles []string
	// Watched are the paths that count for reuse beside the inputs.
	Watched []WatchedPath
	// Text is the job file that a reusable Options.Line stands for; nil for other jobs.
	Text []byte
	// NoReuse is set by `reuse: false`.
	NoReuse bool
	// Submit is what the key `submit` says.
	Submit SubmitSettings
	// GetsShell says that the caller is to give the job the variables of this process: see package shellenv.
	GetsShell bool
	// SendPolicy is what `sendData` says.
	SendPolicy SendPolicy
	// LeftOut are files and directories in the directories of `inputs` that .gitignore
	// or .volleyignore name, relative to the job file.
	LeftOut []string
	// Cuts say which extra files were left out at a limit. TrackReads sets them.
	Cuts []*volleyv1.Finding
	// Warnings are all that were found: the caller applies the job's rules. A flow has those of its steps too, with
	// Finding.step.
	Warnings []*volleyv1.Finding

	doc *document
	// programs is what TrackReads needs; nil: there is nothing to track, or it was called.
	programs *programInputs
	// largeInputs are for UnsentData.
	largeInputs    []*LargeData
	environmentUse environmentUse
	// recorder is nil for a flow and for the job of a definition.
	recorder *sourceRecorder
}

// InputFile is the location of one of Spec.Inputs on this machine.
type InputFile struct {
	// Path is absolute.
	Path string
	// Name is the same as Input.path.
	Name string
	// External inputs are used in place and not uploaded.
	External bool
	// CanBeSent: it is External, and a part of some LargeData.
	CanBeSent bool
	// Why it belongs to the job: "imported by train.py".
	Why string
	// Incidental says that the file came with its directory or by a guess, so
	// that .volleyignore can exclude it.
	Incidental bool
}

// IsProgram reports whether the file is source code.
func (f InputFile) IsProgram() bool { return project.IsProgram(f.Path, 0) }

// WatchedPath is a file, a folder or a glob that tasks use in place, and whose change runs them again.
type WatchedPath struct {
	// Name is the same as volleyv1.WatchedPath.path.
	Name string
	// Why it is watched: "named in config.yaml".
	Why    string
	Folder bool
	Files  int
	Bytes  int64
}

// File is a job file whose text is valid. Load checks the files and data sets
// that it names.
type File struct {
	// Name is the file's name in diagnostics.
	Name string
	// Spec is what the text says: no inputs, no table of a `sampler: file`,
	// no data set, directories as written.
	Spec *volleyv1.JobSpec
	// Warnings in the order of the file.
	Warnings []*volleyv1.Finding

	steps []*File // of a flow
	doc   *document
}

// load completes the spec from the files beside the job file at abs.
func (f *File) load(ctx context.Context, abs string, o Options) (*Loaded, error) {
	if f.steps != nil {
		return loadFlow(ctx, f, abs, o)
	}
	if o.FileBytes <= 0 {
		o.FileBytes = defaultFileBytes
	}
	if o.SnapshotBytes <= 0 {
		o.SnapshotBytes = project.DefaultSnapshotBytes
	}
	if o.SnapshotFiles <= 0 {
		o.SnapshotFiles = project.DefaultSnapshotFiles
	}
	if o.ArchiveBytes <= 0 {
		o.ArchiveBytes = defaultArchiveBytes
	}
	if o.WatchedEntries <= 0 {
		o.WatchedEntries = defaultWatchedEntries
	}
	if o.CacheDir == "" {
		o.CacheDir = environment.DefaultCacheDir()
	}
	o.sharesCache = o.Cache != nil
	if !o.sharesCache {
		o.Cache = project.Cache{}
	}
	if o.Getenv == nil {
		o.Getenv = os.LookupEnv
	}
	if o.Output == nil {
		for _, out := range []*os.File{os.Stdout, os.Stderr} {
			if info, err := out.Stat(); err == nil && info.Mode().IsRegular() {
				o.Output = append(o.Output, info)
			}
		}
	}
	addReceivers(f.Spec, o.Notify)
	var written *volleyv1.JobSpec
	if o.Register {
		written = proto.CloneOf(f.Spec)
	}
	if err := cmp.Or(bindParameters(f, o), addTags(f.Spec, o.Tags)); err != nil {
		return nil, err
	}
	l := &loader{File: f, o: o, abs: abs, dir: filepath.Dir(abs), report: f.doc.report}
	if f.Spec.GetSpace().GetSweep().GetWandb() != nil {
		l.dir = wandbStartDir(f.Spec.GetCommand(), l.dir)
	}
	out, err := l.load(ctx)
	applyErrexit(f.Spec, f.doc.root)
	applyErrexit(written, f.doc.root)
	if o.Register && err == nil {
		out.Definition = newDefinition(out, written)
	}
	if l.data != nil && err != nil {
		_ = l.data.built.Close() // a temporary file
	} else if l.data != nil {
		out.Data = l.data.built
	}
	if l.localImage != nil && err != nil {
		_ = l.localImage.Close() // opened for reading
	}
	return out, err
}

// CanTrackReads reports whether TrackReads may be called.
func (l *Loaded) CanTrackReads() bool { return l.programs != nil }

// TrackReads adds the files that tasks may need although nothing names them, and asks workers to record what tasks
// read. It is a step of its own because it needs an answer of the coordinator. It blocks on the disk until ctx ends.
func (l *Loaded) TrackReads(ctx context.Context, o TrackingOptions) error {
	tracker := readTracker{programInputs: l.programs, job: l, options: o}
	l.programs = nil
	tracker.completeSpec(ctx)
	return ctx.Err()
}

// RecordSource returns a value for JobSpec.source_record, and the paths of its sharding.FilesBesideInputs; nil: there is
// nothing to record. It is for a job whose tasks run on this machine, and may run its Python.
func (l *Loaded) RecordSource(ctx context.Context) (*volleyv1.SourceRecord, []string) {
	if l.recorder == nil {
		return nil, nil
	}
	return l.recorder.recordSource(ctx)
}

// UseEnvironmentsInPlace gives tasks links to the project's environments in place of copies, as far as that is safe. It
// is for a job that runs only on this machine, and is called after TrackReads. The job's identity stays the same.
func (l *Loaded) UseEnvironmentsInPlace() {
	if l.Spec.GetProvenance().GetTracking().GetLateChanges() == nil { // nobody would tell of an install
		return
	}
	for _, it := range l.environmentUse.linkable {
		i := slices.IndexFunc(l.Inputs, func(file InputFile) bool { return file.Path == it.abs })
		l.Spec.Inputs[i] = environmentInPlace(it, it.input.GetIdentity())
		sharding.EscapeNames(l.Spec.Inputs[i])
		l.Inputs[i].External = true
		for _, w := range l.Spec.GetProvenance().GetWatched() {
			w.Copied = w.GetCopied() && w.GetPath() != it.input.GetPath()
		}
	}
}

// UnsentData returns the inputs and records that tasks would use in place, and that can be sent instead.
func (l *Loaded) UnsentData() []*LargeData {
	all := slices.DeleteFunc(slices.Clone(l.largeInputs), func(d *LargeData) bool { return d.items[0].input.GetBundle() != 0 })
	if m := l.Spec.GetSpace().GetMap(); l.Data != nil && m.GetData().GetSharedPath() != "" {
		all = append(all, &LargeData{Name: nameLargeRecords(m), Path: m.GetData().GetSharedPath(), spec: l.Spec, records: l.Data, wantsAll: l.SendPolicy == SendAlways})
		if l.recorder != nil { // a worker has only the spec
			all[len(all)-1].isOutput = newOwnFileFilter(l.Spec, l.recorder.report.late)
		}
	}
	return all
}

// Close releases Data and LocalImage. Nothing depends on its success: they are temporary, or were only read.
func (l *Loaded) Close() {
	for _, step := range l.Steps {
		step.Close()
	}
	_ = l.Data.Close()
	if l.LocalImage != nil {
		_ = l.LocalImage.Close()
	}
}

// Locate finds the position in the job file that a coordinator's error message
// refers to. The message must begin with the path of a field, spelled as in the
// job file or the proto; hint may be empty. It returns false if the file does
// not have that field.
func (l *Loaded) Locate(message, hint string) (*Error, bool) {
	for i, step := range l.Spec.GetFlow().GetSteps() {
		if rest, ok := strings.CutPrefix(message, "steps."+step.GetName()+": "); ok {
			if at, found := l.Steps[i].Locate(rest, hint); found {
				at.Diagnostics[0].Message = message
				return at, true
			}
		}
	}
	path := protoToKey.Replace(fieldPath.FindString(message))
	if l.doc == nil || path == "" {
		return nil, false
	}
	at := l.doc.root.find(path)
	// Not even the first key matches: the message is about a default, or not
	// about a field.
	if at.path == "" {
		return nil, false
	}
	n := at.node
	if !at.exact && at.key != nil {
		n = at.key
	}
	return &Error{[]Diagnostic{n.diag(at.path, message, hint)}}, true
}

// PrependSettings adds settings to Set, before those that it has.
func (o *Options) PrependSettings(settings ...Setting) {
	if o.typedAs == nil {
		o.typedAs = map[string]string{}
	}
	for i, s := range settings {
		o.Set = slices.Insert(o.Set, i, s.Key+"="+s.Value)
		o.typedAs[o.Set[i]] = s.Typed
	}
}

// IsReusableLine reports whether the job is a Line with IsReusable.
func (o *Options) IsReusableLine() bool { return o.Line != nil && o.Line.IsReusable }

func (o *Options) applyOneSetting(root *node, setting string) []Diagnostic {
	if typed, isTyped := o.typedAs[setting]; isTyped {
		return applyTypedSetting(root, setting, typed)
	}
	return applySettings(root, []string{setting})
}

// applyOverrides applies Image, Set, Mounts, Env and Secrets to a parsed file.
func (o *Options) applyOverrides(root *node) []Diagnostic {
	if o.Image != "" {
		overrideImage(root, o.Image)
	}
	for _, setting := range o.Set {
		if strings.HasPrefix(setting, "image.") {
			expandImage(root)
		}
		if ds := o.applyOneSetting(root, setting); ds != nil {
			return ds
		}
	}
	if ds := addMounts(root, o.Mounts); ds != nil {
		return ds
	}
	for _, v := range o.Env {
		name, value, given := strings.Cut(v, "=")
		key := &node{kind: kindString, src: newSource("--env", v), line: 1, col: 1, text: name}
		if given {
			val := *key
			val.text, val.col = value, utf8.RuneCountInString(name)+2
			if !hasManyTasks(root) {
				val.text, val.isLiteral = sharding.EscapeTemplate(value), true
			}
			root.setVariable("env", key, &val)
			continue
		}
		root.setVariable("passEnv", key, nil)
	}
	for _, name := range o.Secrets {
		root.setVariable("secrets", &node{kind: kindString, src: newSource("--secret", name), line: 1, col: 1, text: name}, nil)
	}
	return nil
}
