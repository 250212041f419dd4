// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/internal/image"
	"github.com/volley-batch/volley/internal/job/bestpoints"
	"github.com/volley-batch/volley/internal/job/outputpaths"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// Defaults of Options.
const (
	defaultFileBytes    = 64 << 20
	defaultArchiveBytes = 1 << 30
)

// Load reads the job file at path and everything that it names, and blocks
// until all of it is read or ctx ends. The error is an *Error or the context's
// error.
func Load(ctx context.Context, path string, o Options) (*Loaded, error) {
	src, err := readJobFile(path)
	if err != nil {
		return nil, err
	}
	file, err := parse(path, src, o)
	if err != nil {
		return nil, err
	}
	abs, err := filepath.Abs(path)
	if err != nil {
		return nil, fmt.Errorf("find the directory of %s: %w", path, err)
	}
	return file.load(ctx, abs, o)
}

func readJobFile(path string) ([]byte, error) {
	fail := func(msg, hint string) ([]byte, error) {
		return nil, &Error{[]Diagnostic{{File: path, Message: msg, Hint: hint}}}
	}
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		hint := ""
		if near := sharding.NearestFile(path, false); near != "" {
			hint = fmt.Sprintf("did you mean %s?", replaceBase(path, near))
		}
		return fail("no such file", hint)
	case err != nil:
		return fail(errorReason(err), "")
	case info.IsDir():
		return fail("this is a directory, not a job file", "")
	case !info.Mode().IsRegular():
		// Opening a pipe without a writer would block for ever, and the inputs
		// would be looked up in its directory.
		return fail("this is not a regular file", "write `-` for a job file from a pipe: … | volley run -")
	}
	f, err := os.Open(path)
	if err != nil {
		return fail(errorReason(err), "")
	}
	defer f.Close() // opened for reading
	src, err := io.ReadAll(io.LimitReader(f, MaxFileBytes+1))
	if err != nil {
		return fail(errorReason(err), "")
	}
	return src, nil
}

// loader completes a parsed file with what is on the disk.
type loader struct {
	*File
	o      Options
	report *report
	// abs is the job file, dir its directory.
	abs, dir string
	size     uint64   // number of tasks
	leftOut  []string // see Loaded.LeftOut
	watched  []WatchedPath
	programs *programInputs
	data     *mapData // nil unless the job is a map, and its data could be read
	// localImage is the job's image if it is a file or directory, and imagePath its absolute path.
	localImage *image.Local
	imagePath  string
}

func (l *loader) load(ctx context.Context) (*Loaded, error) {
	spec, root := l.Spec, l.doc.root
	if spec.Name == "" {
		spec.Name = defaultName(l.abs)
	}
	if spec.SubmitDir = l.dir; !utf8.ValidString(l.dir) {
		return nil, &Error{[]Diagnostic{{File: l.Name, Message: fmt.Sprintf("the path of its directory, %q, is not UTF-8", l.dir), Hint: "rename the directory"}}}
	}
	// Such jobs run every time. The paths of a command for other hosts are still compared with what those have.
	if l.o.Register || l.o.singleCommand && !l.o.SendData || forbidsReuse(root) {
		spec.Provenance = nil
	} else {
		spec.Provenance = cmp.Or(spec.Provenance, &volleyv1.Provenance{})
		spec.Provenance.WatchedAt = time.Now().UnixMilli()
	}
	if !l.o.Register {
		expandPassEnv(l.report, l.o, spec, root)
		l.loadVariables(root)
	} else if spec.GetJobInputs() != nil {
		l.report.errorf(root.get("inputs"), "inputs", "submit the job file itself", "a definition cannot take the outputs of a job")
	}
	spec.Secrets = append(spec.Secrets, l.o.scriptSecrets...)
	checkGPUVariables(l.report, spec, root)
	resolveResultTable(l.report, spec, root)
	checkRecordKeys(l.report, spec, root)
	onSlurm := newSbatchLoader(ctx, l)
	l.size = l.doc.size
	base, ok := l.resolveWorkdir(root)
	spec.KeepsWritten = spec.KeepsWritten && spec.Workdir == "" // there the files are in place already
	if m := spec.GetSpace().GetMap(); m != nil && spec.Workdir != "" {
		m.PlacesFiles = false // likewise
	}
	if err := verifyChecksums(ctx, l.report, l.o, root, l.dir); err != nil {
		return nil, err
	}
	if l.report.failed() && root.get("checksums") != nil { // missing data would be reported again as an input
		return nil, l.report.error()
	}
	if err := l.loadSpace(ctx, root); err != nil {
		return nil, err
	}
	if spec.Container != nil && !l.report.failed() {
		images := imageLoader{o: l.o, report: l.report, root: root, spec: spec, dir: l.dir}
		err := images.load(ctx)
		if l.localImage, l.imagePath = images.local, images.path; err != nil {
			return nil, err
		}
	}
	var inputs []*inputItem
	if ok && (spec.Container == nil || !l.report.failed()) { // the image decides what paths mean
		var err error
		if inputs, err = l.loadInputs(ctx, root, base, findInheritedVariables(l.o, spec, root, onSlurm)); err != nil {
			return nil, err
		}
	}
	withLitter := inputs
	inputs = slices.DeleteFunc(slices.Clone(inputs), func(it *inputItem) bool { return it.isLitter }) // its content says nothing about the job
	if best := spec.GetDeferred().GetBestPoints(); best > 0 && !l.report.failed() {                   // the others were for finding files
		size, err := bestpoints.TrimExamples(spec.GetSpace().GetSweep(), best)
		if err != nil {
			return nil, err
		}
		l.size = size
	}
	l.loadCredentials(ctx, root)
	schedule := loadSchedule(l.report, root, spec.Name, l.dir)
	checkDayKeys(l.report, spec, root)
	bindSamples(l.report, spec, root)
	var sbatchOptions []string
	var sbatchMachines uint32
	if onSlurm != nil {
		sbatchOptions, sbatchMachines = onSlurm.completeSpec(ctx, inputs)
	}
	scriptPool := planScriptOnSlurm(ctx, l)
	checkLineEnds(l.report, spec, root, base)
	if l.report.failed() {
		return nil, l.report.error()
	}
	if l.o.Script == nil {
		addSlurmVariables(l.report, spec, base, inputs)
	}
	spec.HasFormats = sharding.HasFormats(spec)
	spec.HasExtendedNames = hasExtendedNames(spec, l.report.late)
	checkGrow(ctx, l.report, spec, l.data, root)
	checkInnerShells(ctx, l.report, spec, root, l.data)
	warnOfWholeShards(l.report, spec, root)
	warnOfSharedOutput(ctx, l, base)
	warnOfPitfalls(l.report, spec, root)
	texts := readProgramTexts(cachedFiles{l.o.Cache}, spec, inputs)
	spec.NeedsMetricFiles = needsMetricFiles(spec, texts, inputs)
	warnOfDroppedFalse(l.report, spec, root, texts)
	checkParametersAreRead(l.report, spec, root, base, texts)
	keepCommitsOfRanks(l.doc, spec, texts)
	getsShell := countShellVariables(l.o, spec, root, texts)
	if !l.o.Register && !getsShell { // each job of a definition has its own shell
		sendShellVariables(l.report, l.o, spec, root, texts)
	}
	addGPUHints(l.programs, root)
	environmentFiles := addEnvironment(ctx, l.programs, root, texts)
	if l.report.failed() {
		return nil, l.report.error()
	}
	out := &Loaded{Spec: spec, Size: l.size, Array: spec.Space != nil, Warnings: finishWarnings(spec, l.report.warnings), LeftOut: l.leftOut, LocalImage: l.localImage, doc: l.doc}
	out.Watched, out.NoReuse, out.Schedule = l.watched, forbidsReuse(root), schedule
	if hasReadsToTrack(spec, withLitter) {
		out.programs = l.programs
	}
	out.SendPolicy = sendPolicyOf(root)
	out.largeInputs = findLargeInputs(l.programs, withLitter, sendPolicyOf(root))
	out.EnvironmentFiles = environmentFiles
	out.environmentUse = findEnvironmentUse(l.programs, inputs, texts)
	out.recorder = &sourceRecorder{programInputs: l.programs, root: root, texts: texts}
	out.GetsShell = getsShell
	out.Submit = l.doc.submit
	out.SbatchOptions = sbatchOptions
	out.SbatchMachines = sbatchMachines
	out.UnheededDirectives = l.report.unheeded
	out.ScriptPool = scriptPool
	spec.FindsOpened = true
	for _, it := range withLitter {
		spec.Inputs = append(spec.Inputs, it.input)
		if it.opened {
			spec.Opened = append(spec.Opened, it.input.Path)
		}
		out.Inputs = append(out.Inputs, InputFile{Path: it.abs, Name: it.input.Path, External: it.input.External != "", CanBeSent: it.canBeSent(), Why: it.why, Incidental: it.incidental})
	}
	l.programs.outputs.setDeliveredPaths(spec, l.report.late)
	applyDayRules(l.report.late, out, l.o.Cache)
	return out, nil
}

// resolveWorkdir makes the working directory absolute. It returns the directory
// that paths in the command are relative to.
func (l *loader) resolveWorkdir(root *node) (base string, ok bool) {
	n := root.get("workdir")
	if n == nil {
		return l.dir, true
	}
	dir := n.text
	if !filepath.IsAbs(dir) {
		dir = filepath.Join(l.dir, filepath.FromSlash(dir))
	}
	dir = filepath.Clean(dir)
	info, err := os.Stat(dir)
	switch {
	case err != nil && strings.ContainsAny(n.text, "{}"):
		l.report.errorf(n, "workdir", "it is the same for all tasks; write `cd` into `run:`", "workdir cannot contain placeholders")
	case isOnlyOnNodes(l.o, l.Spec, n.text):
		l.Spec.Workdir = dir
		return dir, true
	case errors.Is(err, fs.ErrNotExist):
		hint := "create it, or write `workdir: .`"
		if near := sharding.NearestFile(dir, true); near != "" {
			hint = fmt.Sprintf("did you mean %s?", replaceBase(n.text, near))
		}
		l.report.errorf(n, "workdir", hint, "workdir %s: no such directory", clip(n.text, 200))
	case err != nil:
		l.report.errorf(n, "workdir", "", "workdir %s: %s", clip(n.text, 200), errorReason(err))
	case !info.IsDir():
		l.report.errorf(n, "workdir", "", "workdir %s is not a directory", clip(n.text, 200))
	default:
		l.Spec.Workdir = dir
		return dir, true
	}
	return "", false
}

// loadSpace reads the job's table or data set, if any, and runs the checks that
// depend on it.
func (l *loader) loadSpace(ctx context.Context, root *node) error {
	switch k := l.Spec.GetSpace().GetKind().(type) {
	case *volleyv1.Space_Sweep:
		if readsPointsAtLoad(root) {
			return l.loadPoints(ctx, root, k.Sweep)
		}
	case *volleyv1.Space_Map:
		waits := !l.o.Register && mayDeferRecords(l.Spec, l.report.late)
		isOnNodes := leaveRecordsToNodes(l.o, l.Spec, waits)
		if waits || isOnNodes {
			return l.deferMap(ctx, root, k.Map)
		}
		if over := root.get("map").get("over"); over.get("job") != nil {
			l.report.errorf(over, "map.over", "submit the job file itself", "a definition cannot map over the rows of a job")
			return nil
		}
		return l.loadMap(ctx, root, k.Map)
	}
	return nil
}

// loadPoints gives a sweep the points of its file, or examples of those of its job, and checks it.
func (l *loader) loadPoints(ctx context.Context, root *node, sw *volleyv1.Sweep) (err error) {
	key := keyOfGivenPoints(root)
	var points *volleyv1.Table
	if isBestOfJob(root.get("sweep").get(key)) {
		points, err = loadExamples(ctx, l, key, sw)
	} else {
		points, err = l.readTable(ctx, root, key)
	}
	if err != nil || points == nil {
		return err
	}
	if key == "startWith" {
		sw.StartPoints = points
	} else {
		sw.Table = points
	}
	l.size = checkSweep(l.report, l.Spec, root, sw)
	return nil
}

// loadMap reads the data set of a map, and checks the placeholders against its
// columns.
func (l *loader) loadMap(ctx context.Context, root *node, m *volleyv1.Map) error {
	options := buildOptions(l.Spec, newDeferredRecords(root, m))
	if l.o.SendData && sendPolicyOf(root) != SendNever {
		options.Send = l.Spec.GetDeferred().GetRecords() == nil
	}
	options.Temporary = m.GetCopy() && (l.o.Remote || l.o.SendData)
	if l.o.Line != nil && l.o.Line.HasTemporaryRecords {
		options.Temporary = true
	}
	options.IsOutput = newOwnFileFilter(l.Spec, l.report.late)
	options.Kept = keptColumnsOf(l.Spec, l.o)
	if m.GetPlacesFiles() && root.get("map").get("files") == nil {
		addPlacedColumns(ctx, l.Spec, options)
	}
	chooseLargeSourceOptions(&options, l.Spec, l.o, sendPolicyOf(root))
	built, err := dataset.Build(ctx, l.dir, m, options)
	if err != nil {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		addDataError(l.report, root, err)
		return nil
	}
	if built.NeedsUnitPlan() {
		failForUnreadShards(l.Spec, options)
	}
	keepRowsOfOtherRecords(l.report, root, l.Spec, built)
	warnOfTable(l.report, root, "map.over", built.Warnings())
	if !m.GetPlacesFiles() {
		warnOfMissingFiles(l.report, root, built.MissingFiles)
	}
	warnOfAmbiguity(l.report, root, built.Ambiguity, l.o.KeptColumns != nil)
	l.data = &mapData{built: built, isOutput: options.IsOutput}
	l.size = m.GetData().GetTasks()
	dataset.AddRelativeColumns(l.Spec)
	sc := specScope(l.Spec)
	sc.guessedTable = !hasMapFormat(root) && m.GetFormat() != volleyv1.MapFormat_MAP_FORMAT_FILES
	newTemplateChecker(l.report, l.Spec, sc).checkAll(root)
	l.data.set, err = dataset.Open(ctx, l.Spec, built)
	return err
}

// deferMap is loadMap for records that a dependency may yet write. Those that are there now stand in for them
// if they fit the job: they say which files it needs, and workers may not see a small table.
func (l *loader) deferMap(ctx context.Context, root *node, m *volleyv1.Map) error {
	records := newDeferredRecords(root, m)
	l.Spec.Deferred = cmp.Or(l.Spec.Deferred, &volleyv1.Deferred{})
	l.Spec.Deferred.Records, l.size = records, 1
	keepRowsOfOtherRecords(l.report, root, l.Spec, nil)
	late := l.report.late
	records.Stored, records.MayBeEmpty = late != nil, late != nil && late.isScheduled
	if root.get("map").get("over").get("job") != nil || len(late.placeholdersIn(m.GetOver())) > 0 || l.Spec.Deferred.GetProbe() != nil {
		return nil
	}
	written, trial := proto.CloneOf(l.Spec), *l
	trial.report = &report{late: late}
	err := trial.loadMap(ctx, root, m)
	if err != nil || !trial.report.failed() {
		l.data, l.size, l.report.warnings = trial.data, trial.size, append(l.report.warnings, trial.report.warnings...)
		if err == nil {
			noteRecordsChange(ctx, l.Spec, l.data)
		}
		return err
	}
	if trial.data != nil {
		_ = trial.data.built.Close() // a temporary file
	}
	if late != nil && (trial.data != nil || len(late.steps) == 0) { // else a mistake would only show at night
		for _, d := range trial.report.errors {
			l.report.warn(d.location(), finding.MapWouldFail.NewWithRemedy(d.Path, "as things are now: "+d.Message, d.Hint))
		}
	}
	l.Spec.Reset() // its placeholders are translated only once
	proto.Merge(l.Spec, written)
	copyProgram(root, l.Spec.GetCommand(), l.Spec.GetRun(), l.Spec.GetEnv())
	return nil
}

// loadInputs finds and hashes the inputs, and returns them sorted by name.
// base is the directory that paths in the command are relative to.
func (l *loader) loadInputs(ctx context.Context, root *node, base string, variables inheritedVariables) ([]*inputItem, error) {
	realDir, err := filepath.EvalSymlinks(l.dir)
	if err != nil {
		return nil, fmt.Errorf("find the directory of %s: %w", l.Name, err)
	}
	dir := &projectDir{o: l.o, dir: l.dir, realDir: realDir, base: base, jobFile: l.abs, inPlace: l.Spec.Workdir != "", isMap: l.Spec.GetSpace().GetMap() != nil}
	dir.container, dir.imagePath = l.Spec.GetContainer(), l.imagePath
	dir.variables = variables
	dir.records = l.data.dataSet()
	dir.resultTable = l.Spec.GetResults().GetTo()
	dir.fileFolders = outputpaths.ListFileFolders(l.Spec)
	inputs := &inputSet{projectDir: dir, report: l.report, items: map[string]*inputItem{}}
	if err := (layoutFinder{newProgramInputs(inputs, l.Spec, l.data)}).findStartDir(ctx, root); err != nil {
		return nil, err
	}
	dir.outputs = newOutputFilter(ctx, l.report, l.Spec, root, l.data, dir.base)
	configs := addConfigInputs(inputs, l.Spec, root)
	if err := inputs.addAllDeclared(ctx, root.get("inputs")); err != nil {
		return nil, err
	}
	commands := commandInputs{projectDir: dir, report: l.report, inputs: inputs}
	programs := newProgramInputs(inputs, l.Spec, l.data)
	switch {
	case dir.container.GetDirectory() != "":
		programs.addMounted(root)
	case l.o.Script != nil && dir.inPlace: // as under sbatch, it finds the files as they are when it starts
	default:
		commands.addAll(root)
		if err := programs.addAll(ctx, root); err != nil {
			return nil, err
		}
	}
	addContinuedFiles(programs, root, l.size)
	list, err := inputs.finish(ctx, l.Spec)
	configs.completeSpec()
	if err != nil || l.report.failed() {
		return nil, err // report errors before reading gigabytes
	}
	l.leftOut, l.programs = inputs.leftOut, programs
	setStartDir(l.Spec, dir.dir, list)

	d := digester{projectDir: dir, cache: openDigestCache(l.o, dir.dir), byContent: l.Spec.GetProvenance().GetByContent()}
	defer d.cache.save()
	environments, others := splitEnvironments(list)
	for _, it := range environments {
		it.facts = startEnvironmentFacts(ctx, dir, it.abs, it.listing)
	}
	for _, it := range slices.Concat(others, environments) {
		if it.isLitter {
			// A digester of its own, since no task reads VOLLEY_INDEX because of a backup that mentions it.
			ofLitter := digester{projectDir: dir, cache: d.cache}
			if err := ofLitter.digest(ctx, it); err != nil {
				delete(inputs.items, it.abs) // it is gone, or being written
			}
			continue
		}
		if err := d.digest(ctx, it); err != nil {
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
			l.report.errorf(it.at, it.path, "", "input %s: %s", it.label(), errorReason(err))
		}
	}
	list = slices.DeleteFunc(list, func(it *inputItem) bool { return it.isLitter && it.input == nil })
	configs.setCodeDigests(list)
	if proto.Size(&d.placeUse) > 0 {
		l.Spec.PlaceUse = &d.placeUse
	}
	if dir.container != nil && !l.report.failed() {
		showOwnPaths(ctx, programs, root, l.size)
	}
	if l.Spec.Provenance != nil && !l.report.failed() {
		l.watched, err = watchPaths(ctx, programs, root, l.size, d.cache)
	}
	return list, err
}

// maxVariable is the size in bytes of the largest value of an environment
// variable.
const maxVariable = 96 << 10

// loadVariables copies the values of `passEnv` and `secrets` from the
// environment of this process.
func (l *loader) loadVariables(root *node) {
	for i, n := range listItems(root.get("passEnv")) {
		if value, ok := l.lookupVariable(n, indexPath("passEnv", i), "or remove it"); ok {
			l.Spec.Env = append(l.Spec.Env, &volleyv1.EnvVar{Name: n.text, Value: l.report.late.escape(sharding.EscapeTemplate(value))})
		}
	}
	for i, s := range l.Spec.GetSecrets() {
		s.Value, _ = l.lookupVariable(root.get("secrets").items[i], indexPath("secrets", i), "or read it without echo: read -rs "+s.Name+" && export "+s.Name)
	}
}

// loadCredentials adds the submitter's credentials for S3 if the job uses them, or says that it writes with the workers'.
func (l *loader) loadCredentials(ctx context.Context, root *node) {
	whose := root.get("credentials")
	ofMap := root.get("map").get("credentials")
	if whose != nil && ofMap != nil && whose.text != ofMap.text {
		l.report.errorf(ofMap, "map.credentials", "remove it: `credentials` at the top is also for the map", "map.credentials is %s, but credentials is %s", clip(ofMap.text, 20), clip(whose.text, 20))
		return
	}
	n := cmp.Or(ofMap, whose)
	if n != nil && n.text == credentialsOfWorker {
		_, destination := findS3Destination(l.Spec, root)
		l.Spec.UsesWorkerCredentials = destination != nil
		return
	}
	path := "credentials"
	if ofMap != nil {
		path = "map.credentials"
	}
	m := l.Spec.GetSpace().GetMap()
	mayReadS3 := remote.IsURL(m.GetOver()) || len(m.GetFileColumns()) > 0
	if n == nil || !mayReadS3 {
		path, n = findS3Destination(l.Spec, root)
	}
	if n == nil || l.report.failed() {
		return
	}
	own, err := remote.ExportCredentials(ctx)
	if err != nil {
		l.report.errorf(n, path, "", "%s: %v", path, err)
		return
	}
	if !own.Expires.IsZero() && path != "outputs.to" { // a copy that fails is made up for
		l.report.warn(n.location(), finding.CredentialsExpire.New(path,
			"your credentials expire at "+own.Expires.Local().Format(time.DateTime)+", and the job gets new ones only while a command or script waits for it",
			"expires", own.Expires.Format(time.RFC3339)))
	}
	l.Spec.Secrets = append(l.Spec.Secrets, &volleyv1.Secret{Name: remote.CredentialsSecret, Value: own.Secret, Login: own.Login})
}

// The values of the keys `credentials` and `map.credentials`.
const (
	credentialsOfWorker    = "worker"
	credentialsOfSubmitter = "submitter"
)

// checkWhoseCredentials only checks the value, which loadCredentials reads.
func checkWhoseCredentials(d *decoder, n *node, path string) {
	oneOf(d, n, path, false, []string{credentialsOfWorker, credentialsOfSubmitter}, []bool{false, true})
}

// findS3Destination returns a key by which the job writes to S3, or nil.
func findS3Destination(spec *volleyv1.JobSpec, root *node) (path string, _ *node) {
	switch {
	case remote.IsURL(spec.GetResults().GetTo()):
		return "results.to", root.get("results").get("to")
	case slices.ContainsFunc(spec.GetResults().GetFileFolders(), remote.IsURL):
		return "results.files", root.get("results").get("files")
	case remote.IsURL(spec.GetOutputs().GetTo()):
		return "outputs.to", root.get("outputs").get("to")
	}
	return "", nil
}

func (l *loader) lookupVariable(n *node, path, or string) (string, bool) {
	value, ok := l.o.Getenv(n.text)
	switch {
	case !ok:
		l.report.errorf(n, path, fmt.Sprintf("export %s=…, %s", clip(n.text, 60), or), "%s: the variable %s is not set", path, clip(n.text, 60))
	case len(value) > maxVariable:
		l.report.errorf(n, path, "put it into a file", "%s: %s has %d bytes; the maximum is %d", path, clip(n.text, 60), len(value), maxVariable)
	default:
		return value, true
	}
	return "", false
}

// readTable reads the table that a key of the sweep names. It returns nil after
// reporting a diagnostic.
func (l *loader) readTable(ctx context.Context, root *node, key string) (*volleyv1.Table, error) {
	path := keyPath("sweep", key)
	n := root.get("sweep").get(key)
	file := filepath.FromSlash(n.text)
	abs, name := file, file
	if !filepath.IsAbs(file) {
		abs, name = filepath.Join(l.dir, file), filepath.Join(filepath.Dir(l.Name), file)
	}
	options := tableOptions(root.get("sweep"))
	if options.Format == table.Auto && options.Delimiter == "" && table.DetectFormat(abs) == table.Auto {
		l.report.errorf(n, path, "call it .csv, .tsv, .jsonl, .json, .parquet or .xlsx, or add `format: csv`", "%s: the name %s does not say its format", path, n.describe())
		return nil, nil
	}
	info, err := os.Stat(abs)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		hint := ""
		if near := sharding.NearestFile(abs, false); near != "" {
			hint = fmt.Sprintf("did you mean %s?", replaceBase(n.text, near))
		}
		l.report.errorf(n, path, hint, "%s: %s: no such file", path, clip(n.text, 200))
		return nil, nil
	case err != nil:
		l.report.errorf(n, path, "", "%s: %s: %s", path, clip(n.text, 200), errorReason(err))
		return nil, nil
	case !info.Mode().IsRegular():
		l.report.errorf(n, path, "", "%s: %s is not a regular file", path, clip(n.text, 200))
		return nil, nil
	case info.Size() > maxTableBytes:
		l.report.errorf(n, path, useMap, "%s: %s has %d MiB; a table of points may have at most %d MiB", path, clip(n.text, 200), info.Size()>>20, maxTableBytes>>20)
		return nil, nil
	}
	data, err := os.ReadFile(abs)
	var points *volleyv1.Table
	if err == nil {
		var warnings []*volleyv1.Finding
		points, warnings, err = readPointsFile(ctx, table.Source{Name: name, Data: bytes.NewReader(data), Size: int64(len(data))}, options)
		warnOfTable(l.report, root, path, warnings)
	}
	switch e, inTable := errors.AsType[*table.Error](err); {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case inTable:
		l.report.add(Diagnostic{File: name, Line: int(e.Line), Path: path, Message: e.Msg, Hint: e.Hint})
	case err != nil:
		l.report.errorf(n, path, "", "%s: %s: %s", path, clip(n.text, 200), errorReason(err))
	case len(points.GetCells()) == 0:
		l.report.errorf(n, path, "", "%s: %s has no rows: an empty sweep does nothing", path, clip(n.text, 200))
	default:
		return points, nil
	}
	return nil, nil
}
