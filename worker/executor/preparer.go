// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/cluster/rsh"
	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/job/outputpaths"
	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/sys/filerights"
	"github.com/volley-batch/volley/internal/sys/hostcache"
	"github.com/volley-batch/volley/internal/sys/lazy"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
	"github.com/volley-batch/volley/worker/fetch"
	"github.com/volley-batch/volley/worker/inputcheck"
	"github.com/volley-batch/volley/worker/limit"
	"github.com/volley-batch/volley/worker/multinode"
	"github.com/volley-batch/volley/worker/runner"
	"github.com/volley-batch/volley/worker/sandbox"
	"github.com/volley-batch/volley/worker/saver"
	"github.com/volley-batch/volley/worker/script"
	"github.com/volley-batch/volley/worker/stage"
	"github.com/volley-batch/volley/worker/uvproject"
)

const (
	fetchTries   = 6
	fetchBackoff = 200 * time.Millisecond // before the second try; it doubles
	// fetchesAtOnce hides the round trips of files that travel alone.
	fetchesAtOnce = 16

	remoteShellName    = "volley" // in binDir
	remoteShellCommand = remoteShellName + " rsh"
)

var errFetch = errors.New("input files not available")

// preparer builds the Prepared of a job, and fetches its files. It is safe for concurrent use.
type preparer struct {
	cfg     *Config
	log     *slog.Logger
	stage   *stage.Store
	fetched *fetch.Store
	// openDownloader returns nil for a job without HTTP URLs in its cells.
	openDownloader func(*Job) (*limit.Downloader, error)

	wg     *sync.WaitGroup // counts its background goroutines
	lookup runner.Lookup
	// streaming has an element while small files arrive together, so that jobs with the same files fetch them once.
	streaming chan struct{}

	environments inputcheck.Environments

	// shellDir holds the program with which ranks start programs on other nodes; empty: they cannot. It is
	// set up for the first job that needs it. portableDir is the same for tasks in images.
	shellDir, portableDir lazy.Value[string]
}

// prepareJob prepares j. The inputs are checked for changes until ctx ends.
func (p *preparer) prepareJob(ctx context.Context, j *Job, env *workerEnv) (_ *Prepared, err error) {
	spec := j.Spec
	if reason := spec.GetAws().GetStartError(); reason != "" {
		return nil, errors.New(reason)
	}
	owner := p.cfg.owners.ownerOf(j)
	if err := cmp.Or(owner.err, owner.checkWorkdir(spec.GetWorkdir())); err != nil {
		return nil, err
	}
	prep := &Prepared{
		written: new(writtenHistory),
		owner:   *owner,
		timeout: &j.Timeout,
		grace:   time.Duration(spec.GetGraceMs()) * time.Millisecond,

		stopSignal:      stopSignalOf(spec),
		maxOutput:       p.cfg.keptOutput(spec.GetMaxOutputBytes()),
		limits:          limitsOf(spec),
		bisectOnFailure: spec.GetRetry().GetAttempts() <= 1,
	}
	for _, r := range spec.GetRetry().GetRules() {
		prep.bisectOnFailure = prep.bisectOnFailure || r.GetAction() == volleyv1.RetryAction_RETRY_ACTION_EXIT
	}
	j.gpuWatch.Store(newGPUWatch(p.cfg, j))
	if prep.environment, err = provideEnvironment(ctx, p, j, env); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			prep.environment.Release()
		}
	}()
	if err := prep.parseCommand(spec); err != nil {
		return nil, err
	}
	prep.shellEnv, err = openShellEnv(ctx, j, p.cfg)
	if err != nil {
		return nil, err
	}
	if err := prepareSbatch(ctx, j, p.cfg, prep); err != nil {
		return nil, err
	}
	if err := prep.parseSpace(spec); err != nil {
		return nil, err
	}
	if err := prepareBatchScript(ctx, p, j, prep); err != nil {
		return nil, err
	}
	if err := prep.buildBaseEnv(j, spec, env); err != nil {
		return nil, err
	}
	checkTorch(ctx, j, prep)
	if err := p.prepareTools(spec, prep); err != nil {
		return nil, err
	}
	if prep.outputs, err = outputpaths.Parse(spec); err != nil {
		return nil, err
	}
	if prep.wrapper, err = wrapperOf(spec, prep.toolsDir); err != nil {
		return nil, err
	}
	if err := p.prepareInputs(ctx, j, prep); err != nil {
		return nil, errors.Join(err, prep.removeObjects())
	}
	err = p.prepareData(ctx, j, prep)
	if err == nil {
		prep.planRecords(spec)
		err = p.prepareScript(ctx, spec, prep)
	}
	if err == nil {
		prep.given = filesGivenToJob(prep)
		prep.resolveProgram(&p.lookup, spec)
		err = p.prepareGroups(ctx, j, prep, env)
	}
	if err == nil && spec.GetUsesWorkerCredentials() { // before any work is done that could not be stored
		err = newCredentialLender(p.cfg).checkMayWrite(ctx, j)
	}
	if err == nil && spec.GetCompanion() != nil {
		err = p.prepareCompanion(spec.GetCompanion(), prep)
	}
	if err != nil {
		return nil, errors.Join(err, p.stage.Release(prep.stagedFiles()), prep.removeObjects())
	}
	prep.dropped = findDroppedVariables(spec, prep, env)
	for _, group := range prep.groups {
		group.dropped = prep.dropped
	}
	return prep, nil
}

// prepareData fetches and opens the data set of a map with Map.data.
func (p *preparer) prepareData(ctx context.Context, j *Job, prep *Prepared) (err error) {
	data := j.Spec.GetSpace().GetMap().GetData()
	if data == nil {
		return nil
	}
	digests, _ := dataset.BlobsOf(&volleyv1.DataSet{Index: data.GetIndex(), Layout: data.GetLayout(), CellFiles: data.GetCellFiles(), Units: data.GetUnits()})
	if b := data.GetBundle(); b != nil {
		digests = append(digests, b.GetIndex()) // held for readLeftovers
	}
	if err := p.fetchDataBlobs(ctx, j, prep, digests); err != nil {
		return err
	}
	fetcher := newBundleFetcher(p, j, prep)
	var blobs dataset.Blobs = fetcher
	if data.GetUnits() != nil {
		blobs = unitBlobs{fetcher, p.cfg.Agent.ReadBlob}
	}
	set, err := dataset.Open(ctx, j.Spec, blobs)
	if err != nil {
		return err
	}
	set.SetRights(prep.owner.rights)
	dataset.AdoptEqualCopy(ctx, j.Spec, set)
	if prep.data.Set, err = set.OnThisNode(ctx, fetcher.extract); err != nil {
		return err
	}
	if _, isFiles := set.File(0); !isFiles || prep.data.UsesCopies() {
		if err := p.fetchDataBlobs(ctx, j, prep, data.GetCopies()); err != nil {
			return err
		}
	}
	if grow := j.Spec.GetSpace().GetMap().GetGrow(); grow != nil {
		prep.data.Set = prep.data.GrownTo(grow.GetMaxRecords())
	}
	_, prep.data.files = prep.data.File(0)
	prep.data.job = j
	prep.data.web, err = p.openDownloader(j)
	if err != nil {
		return err
	}
	if prep.data.NeedsFetching() {
		objects := objectFetcher{job: j, set: prep.data.Set, web: prep.data.web, node: p.cfg.Name, log: p.cfg.Logger}
		prep.data.objects, err = p.fetched.NewJob(j.Number, objects.source())
		if err != nil {
			return err
		}
	}
	prep.records, prep.tracksRecords = prep.data, sharding.TracksRecords(j.Spec)
	prep.orderRefuted = new(atomic.Bool)
	prep.reportsRows = new(atomic.Bool)
	if prep.owner.rights != nil || !p.cfg.tasksHaveOtherUser() { // a job must not move files with the rights of root
		prep.unfinished = newUnfinishedFiles(j.Spec, prep.owner.rights)
	}
	prep.setParamNames(data.GetColumns())
	prep.encodedData, err = encodeDataSet(j.Spec)
	return err
}

// fetchDataBlobs adds to prep.dataBlobs.
func (p *preparer) fetchDataBlobs(ctx context.Context, j *Job, prep *Prepared, digests [][]byte) error {
	blobs := make([]*volleyv1.Input, len(digests))
	for i, digest := range digests {
		blobs[i] = blobInput(digest)
	}
	if _, err := p.fetchInputs(ctx, blobs, j); err != nil {
		return err
	}
	prep.dataBlobs = append(prep.dataBlobs, blobs...)
	return nil
}

// prepareInputs fetches the input files of j and builds its project from them.
func (p *preparer) prepareInputs(ctx context.Context, j *Job, prep *Prepared) error {
	spec := j.Spec
	if p.cfg.UseBaseEnvOfJobs { // the worker's directory is in a .volley
		spec = withMovedEnvironments(spec, filepath.Dir(p.cfg.DataDir))
	}
	prep.inputs = withRealNames(prep.environment.RewriteInputs(spec.GetInputs()))
	placed, err := newBundleFetcher(p, j, prep).placeInputs(ctx, prep.inputs)
	if err != nil {
		return err
	}
	prep.inputs = placed
	watched := prep.inputs
	if j.Spec.GetSubmitDir() != "/" {
		// Tasks open these by their absolute path, or do without them on a node that lacks them.
		prep.inputs = slices.DeleteFunc(slices.Clone(prep.inputs), sharding.IsOutside)
		watched = slices.DeleteFunc(slices.Clone(watched), func(in *volleyv1.Input) bool {
			if !sharding.IsOutside(in) {
				return false
			}
			_, err := prep.owner.rightsAt(in.GetExternal(), p.cfg).Stat(in.GetExternal())
			return errors.Is(err, fs.ErrNotExist)
		})
	}
	for _, in := range watched {
		if path := in.GetExternal(); path != "" && in.GetBundle() == 0 {
			prep.external = append(prep.external, path)
		}
	}
	if prep.startSubdir = sharding.StartSubdir(j.Spec); prep.startSubdir != "" {
		prep.inputs = inputsBelow(prep.startSubdir, prep.inputs)
	}
	prep.inputs = replaceInputs(prep.inputs, inputsOfFiles(prep.startSubdir, j.Spec.GetJobInputs().GetCommon()))
	files, err := p.fetchProjectFiles(ctx, j, prep)
	if err != nil {
		return err
	}
	without := ""
	if c := j.Spec.GetCheckpoint(); c != nil && !c.GetWholeDir() {
		// That directory is filled from the task's last checkpoint, not with files from a run by hand.
		without = filepath.Join(prep.startSubdir, cmp.Or(c.GetDir(), saver.DefaultDir))
	}
	prep.files, prep.checkpointDir = files, without
	prep.project, err = stage.NewProjectWithBlobs(prep.inputs, files, p.cfg.LocalBlobs, without)
	if err != nil {
		return errors.Join(err, p.stage.Release(prep.fetchedInputs))
	}
	if dir := j.Spec.GetLayout().GetUvProject(); dir != "" && j.Spec.GetWorkdir() == "" {
		prep.uv, err = uvproject.New(p.cfg.path(workDir), j.ID, prep.inputs, files, p.cfg.LocalBlobs, filepath.Join(prep.startSubdir, dir))
		if err != nil {
			return errors.Join(err, p.stage.Release(prep.fetchedInputs))
		}
	}
	prep.inputChecks = newInputChecks(ctx, p, spec, prep, watched)
	if checker := prep.inputChecks.files; checker != nil {
		p.wg.Go(func() { checker.Changed() }) // the first check reads the files, and no task needs it before its end
	}
	return nil
}

// withRealNames returns the inputs with the names that they have on a disk.
func withRealNames(inputs []*volleyv1.Input) []*volleyv1.Input {
	if !slices.ContainsFunc(inputs, (*volleyv1.Input).GetEscaped) {
		return inputs
	}
	out := make([]*volleyv1.Input, len(inputs))
	for i, in := range inputs {
		out[i] = proto.CloneOf(in)
		sharding.UnescapeNames(out[i])
	}
	return out
}

// inputsBelow returns inputs whose paths are relative to startSubdir with paths from the top of a task's
// directory, and startSubdir itself, which may have none of them.
func inputsBelow(startSubdir string, inputs []*volleyv1.Input) []*volleyv1.Input {
	out := []*volleyv1.Input{{Path: startSubdir, Directory: true}}
	for _, in := range inputs {
		in = proto.CloneOf(in)
		in.Path = filepath.Join(startSubdir, in.GetPath())
		out = append(out, in)
	}
	return out
}

// fetchProjectFiles is fetchInputs for those of the job's inputs that slots do not copy from Config.LocalBlobs. It sets
// prep.fetchedInputs.
func (p *preparer) fetchProjectFiles(ctx context.Context, j *Job, prep *Prepared) ([]string, error) {
	var positions []int
	var inputs []*volleyv1.Input
	for i, in := range prep.inputs {
		if !p.stage.NeedsNoFetch(in) {
			positions = append(positions, i)
			inputs = append(inputs, in)
		}
	}
	paths, err := p.fetchInputs(ctx, inputs, j)
	if err != nil {
		return nil, err
	}
	prep.fetchedInputs = inputs
	files := make([]string, len(prep.inputs))
	for n, i := range positions {
		files[i] = paths[n]
	}
	return files, nil
}

// fetchInputs puts the inputs into the store and returns their paths. The caller releases them, unless
// there is an error.
func (p *preparer) fetchInputs(ctx context.Context, inputs []*volleyv1.Input, j *Job) ([]string, error) {
	files := make([]string, len(inputs))
	if len(inputs) == 0 {
		return files, nil
	}
	release := p.stage.Reserve(ctx, inputs)
	defer release()
	var total int64
	for _, in := range inputs {
		total += bytesToFetch(in)
	}
	step := j.preparation.begin("fetching input files", total)
	defer step.end()
	small := smallFiles{store: p.stage, inputs: inputs, paths: files, step: step}
	p.fetchSmallFiles(ctx, j, &small)
	group, tries := errgroup.WithContext(ctx)
	group.SetLimit(fetchesAtOnce)
	fetched := make([]*volleyv1.Input, len(inputs))
	for i, in := range inputs {
		if files[i] != "" {
			fetched[i] = in
			continue
		}
		group.Go(func() (err error) {
			if files[i], err = p.fetchInput(tries, in, j, step); err != nil {
				return explainLostInput(j.Spec, in, err)
			}
			fetched[i] = in
			return nil
		})
	}
	err := group.Wait()
	if err == nil {
		return files, nil
	}
	releaseErr := p.stage.Release(slices.DeleteFunc(fetched, func(in *volleyv1.Input) bool { return in == nil }))
	if hostcache.IsNoSpace(err) {
		err = p.cfg.cache.ExplainNoSpace(err, total)
	}
	return nil, errors.Join(fmt.Errorf("%w: %w", errFetch, err), releaseErr)
}

// fetchSmallFiles gets as many as it can in one stream. It leaves all errors to fetchInput, which asks for each of the
// others.
func (p *preparer) fetchSmallFiles(ctx context.Context, j *Job, files *smallFiles) {
	canStream := p.cfg.LocalBlobs == nil && p.cfg.Agent.ReadSmallBlobs != nil
	if !canStream {
		return
	}
	if missing := files.takeStored(ctx); len(missing) < 2 {
		return
	}
	_ = j.downloads.watchTry(ctx, "", func(moved func()) error {
		select {
		case p.streaming <- struct{}{}:
			defer func() { <-p.streaming }()
		case <-ctx.Done():
			return nil
		}
		missing := files.takeStored(ctx) // another job may have fetched some meanwhile
		err := p.cfg.Agent.ReadSmallBlobs(ctx, missing, func(digest, content []byte) {
			moved()
			files.add(ctx, digest, content)
		})
		if err != nil {
			p.log.Debug("input files are fetched one by one", "job", j.ID, "error", err)
		}
		return nil
	})
}

// bytesToFetch is 0 for an input that is read in place, or whose size is not known.
func bytesToFetch(in *volleyv1.Input) int64 {
	if in.GetExternal() != "" {
		return 0
	}
	return max(in.GetSize(), 0)
}

// fetchInput is fetchInputs for one input, whose bytes it adds to step.
func (p *preparer) fetchInput(ctx context.Context, in *volleyv1.Input, j *Job, step *preparationStep) (string, error) {
	read := j.downloads.watchSource(ctx, p.cfg.Agent.ReadBlob)
	var counted int64
	countUpTo := func(n int64) {
		step.addBytes(n - counted)
		counted = n
	}
	source := func(ctx context.Context, digest []byte, write func([]byte) error) error {
		countUpTo(0)
		return read(ctx, digest, func(b []byte) error {
			countUpTo(counted + int64(len(b)))
			return write(b)
		})
	}
	rights := p.cfg.owners.ownerOf(j).rightsAt(in.GetExternal(), p.cfg)
	for try := 1; ctx.Err() == nil; try++ {
		path, err := filerights.Get(rights, func() (string, error) { return p.stage.Fetch(ctx, in, source) })
		if err == nil || try == fetchTries || !isTransient(err) || ctx.Err() != nil {
			countUpTo(max(counted, bytesToFetch(in)))
			return path, err
		}
		p.log.Warn("cannot fetch an input; trying again", "job", j.ID, "input", in.GetPath(), "error", err)
		_ = clock.Sleep(ctx, clock.NthPause(try-1, fetchBackoff, clock.NoLimit)) // the loop ends with ctx
	}
	return "", ctx.Err()
}

// prepareScript prepares the `run` text of a job, if it has one. A text that is read from a file
// becomes one of the job's files.
func (p *preparer) prepareScript(ctx context.Context, spec *volleyv1.JobSpec, prep *Prepared) (err error) {
	if prep.shell == nil {
		return nil
	}
	if prep.script, err = script.New(ctx, spec, p.stage); err != nil {
		return fmt.Errorf("run: %w", err)
	}
	if file := prep.script.File(); file != nil && spec.GetWorkdir() == "" { // for a shared directory see scriptPath
		if prep.startSubdir != "" {
			file = proto.CloneOf(file)
			file.Path = filepath.Join(prep.startSubdir, file.GetPath())
		}
		prep.project, err = stage.NewProjectWithBlobs(append(slices.Clip(prep.inputs), file), append(slices.Clip(prep.files), prep.script.Path()), p.cfg.LocalBlobs, prep.checkpointDir)
	}
	return err
}

// prepareTools installs `volley` for ranks, for tasks in an image, which do not see the node's, and on nodes that have none.
func (p *preparer) prepareTools(spec *volleyv1.JobSpec, prep *Prepared) error {
	if spec.GetMultiNode() == nil && !prep.inImage && !p.cfg.ProvidesProgram && len(spec.GetAws().GetUlimits()) == 0 {
		return nil
	}
	shellDir, err := p.shellDir.Get(p.installRemoteShell)
	prep.toolsDir = shellDir
	if !prep.inImage || shellDir == "" {
		return err
	}
	prep.toolsDir, err = p.portableDir.Get(func() (string, error) {
		maps, err := os.ReadFile("/proc/self/maps")
		if err != nil {
			return "", err
		}
		return installPortable(shellDir, string(maps))
	})
	if err != nil {
		return fmt.Errorf("worker: program for tasks in images: %w", err)
	}
	if coversTools(spec, p.cfg) {
		prep.toolsDir = movedToolsDir + strings.TrimPrefix(prep.toolsDir, p.cfg.path(binDir))
	}
	return nil
}

// prepareCompanion makes the worker's own program the command, whatever the job's PATH has.
func (p *preparer) prepareCompanion(c *volleyv1.Companion, prep *Prepared) error {
	if p.cfg.RemoteShell == "" {
		return errors.New("this worker does not know the program volley: set RemoteShell in its Config")
	}
	prep.program = p.cfg.RemoteShell
	prep.env = nil // the variables with placeholders: it has no point
	prep.baseEnv = addProxyVariables(prep.baseEnv, os.Environ())
	if p.cfg.Sandbox == nil {
		return nil
	}
	if p.cfg.slotsHaveOwnUsers() && prep.owner.account == nil {
		prep.baseEnv = append(slices.Clip(prep.baseEnv), destination.SlotUserVariable+"=1")
	}
	for _, path := range c.GetPaths() {
		if !filepath.IsAbs(path) {
			continue
		}
		wouldBeLost := c.GetKind() == volleyv1.CompanionKind_COMPANION_KIND_TABLE && p.cfg.tasksHaveOtherUser() && sandbox.PathToShow(filepath.Join(path, "part"), "") != ""
		if wouldBeLost && c.GetForParts() {
			continue // it does not see the folder, and leaves the table to the client
		}
		prep.external = append(prep.external, path)
		if wouldBeLost {
			return fmt.Errorf("%s would be lost, since every task has temporary directories of its own: choose a shared folder or s3://", path)
		}
	}
	shellDir, err := p.shellDir.Get(p.installRemoteShell)
	if shellDir != "" {
		prep.program = filepath.Join(shellDir, remoteShellName)
	}
	return err
}

// addProxyVariables lets a companion reach S3 as its node does, unless the job names a proxy. One with a password
// is a credential of the node, and is left out.
func addProxyVariables(env, ofNode []string) []string {
	isProxy := func(variable string) bool {
		name, _, _ := strings.Cut(strings.ToUpper(variable), "=")
		return name == "HTTP_PROXY" || name == "HTTPS_PROXY" || name == "NO_PROXY"
	}
	if slices.ContainsFunc(env, isProxy) {
		return env
	}
	return append(env, slices.DeleteFunc(ofNode, func(v string) bool { return !isProxy(v) || strings.Contains(v, "@") })...)
}

// prepareGroups prepares the node groups of a multi-node job.
func (p *preparer) prepareGroups(ctx context.Context, j *Job, whole *Prepared, env *workerEnv) error {
	for i, g := range j.Spec.GetMultiNode().GetGroups() {
		spec := multinode.GroupSpec(j.Spec, g)
		prep := *whole
		prep.words, prep.shell, prep.program, prep.script, prep.groups = nil, nil, "", script.Script{}, nil
		prep.baseEnv, prep.env, prep.path, prep.upstreams = nil, nil, "", nil
		prep.limits = limitsOf(spec)
		err := prep.parseCommand(spec)
		if err == nil {
			err = prep.buildBaseEnv(j, spec, env)
		}
		if err == nil {
			err = p.prepareScript(ctx, spec, &prep)
		}
		if err != nil {
			return fmt.Errorf("multi_node.groups[%d]: %w", i, err)
		}
		prep.resolveProgram(&p.lookup, spec)
		whole.groups = append(whole.groups, &prep)
	}
	return nil
}

// installRemoteShell links or copies Config.RemoteShell into binDir, adds the agent for Open MPI, and
// returns that directory; empty: ranks have no remote shell.
func (p *preparer) installRemoteShell() (string, error) {
	program, dir := p.cfg.RemoteShell, p.cfg.path(binDir)
	if program == "" {
		return "", nil
	}
	if strings.ContainsRune(dir, filepath.ListSeparator) {
		p.log.Warn("ranks of multi-node jobs cannot start programs on other nodes: the path of the data directory contains the separator of PATH", "path", dir)
		return "", nil
	}
	at := filepath.Join(dir, remoteShellName)
	err := os.MkdirAll(dir, 0o711)
	if err == nil {
		err = linkOrCopyProgram(program, at)
	}
	if err == nil {
		err = installMPIAgent(dir)
	}
	if err != nil {
		return "", fmt.Errorf("worker: program for tasks: %w", err)
	}
	return dir, nil
}

// installMPIAgent writes rsh.MPIAgent into dir. Adopted ranks may be running the old one, so that is replaced whole.
func installMPIAgent(dir string) error {
	return writeProgram(filepath.Join(dir, rsh.MPIAgentName), []byte(rsh.MPIAgent))
}

func copyProgram(from, to string) error {
	r, err := os.Open(from)
	if err != nil {
		return err
	}
	defer r.Close()
	// The caller has removed the old file, so a running program is never overwritten.
	w, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o755)
	if err != nil {
		return err
	}
	_, err = io.Copy(w, r)
	if err := errors.Join(err, w.Close()); err != nil {
		return errors.Join(err, os.Remove(to)) // the part that did fit would keep the disk full
	}
	return nil
}

func isTransient(err error) bool {
	switch status.Code(err) {
	case codes.Unavailable, codes.Aborted, codes.Internal, codes.ResourceExhausted, codes.Canceled, codes.DeadlineExceeded:
		return true
	case codes.Unknown:
		return errors.Is(err, stage.ErrCorrupt) || errors.Is(err, io.ErrUnexpectedEOF)
	default:
		return false
	}
}

// linkOrCopyProgram replaces the file at a path, unless that is the program: the user may have installed it there.
func linkOrCopyProgram(program, at string) error {
	original, _ := os.Stat(program) // the copy reports it
	if there, err := os.Lstat(at); err == nil && os.SameFile(original, there) {
		return nil
	}
	if err := os.Remove(at); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.Link(program, at); err != nil { // another file system
		return copyProgram(program, at)
	}
	return nil
}
