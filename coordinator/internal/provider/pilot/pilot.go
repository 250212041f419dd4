// SPDX-License-Identifier: Apache-2.0

package pilot

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	"github.com/volley-batch/volley/coordinator/internal/provider/shell"
	"github.com/volley-batch/volley/internal/job/gpuname"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// defaultSeconds is the time of an allocation where the partition allows more.
const defaultSeconds = 24 * 60 * 60

// leastSeconds is the shortest allocation: a worker takes no task in its last minute.
const leastSeconds = 120

// batchSystem is what differs between Slurm and PBS.
type batchSystem interface {
	readSite(ctx context.Context) (*site, error)
	// submitCommand reads a script and prints the job's id.
	submitCommand(name string, a jobRequest) []string
	trySubmit(ctx context.Context, submit []string) error
	// listJobs returns the user's jobs, with their names as LaunchID.
	listJobs(ctx context.Context) ([]provider.Status, error)
	cancelJob(ctx context.Context, name string) error
	// spawnCommand is shell text that runs its arguments once on each node.
	spawnCommand() string
	// sizeFlags is shell text: the flags with which a worker offers what its job has got.
	sizeFlags(a allocation) string
}

type pilotProvider struct {
	usesOwnLogin bool // of provider.Config

	settings *volleyv1.Provider
	system   batchSystem
	options  userOptions
	// hasGPUOption: the user's own option asks for the GPUs, and so decides their type.
	hasGPUOption bool
	binary       string
	// site is as of the last Offers, and empty before the first.
	site atomic.Pointer[site]
	// The id of a launch after these makes the name of its job, and the stem of its files: .id, .log, .sh.
	namePrefix, filePrefix string
}

// New returns the provider for cfg.Settings.Slurm or cfg.Settings.Pbs.
func New(cfg provider.Config) (_ provider.Provider, err error) {
	p := &pilotProvider{settings: cfg.Settings, usesOwnLogin: cfg.UsesOwnLogin, namePrefix: "volley-" + shell.Mark(cfg.Cluster, cfg.Pool) + "-"}
	p.site.Store(&site{})
	p.system, p.options, err = newBatchSystem(cfg.Settings)
	cache, cacheErr := os.UserCacheDir()
	own, ownErr := os.Executable()
	if err := cmp.Or(err, cacheErr, ownErr); err != nil {
		return nil, err
	}
	p.binary, p.filePrefix = cmp.Or(cfg.Settings.GetBinary(), own), filepath.Join(cache, "volley", "pilots", p.namePrefix)
	p.hasGPUOption = p.options.gpus > 0
	p.options.allocation = p.options.withDefaults(allocationOf(cfg.Settings.GetSize(), 0, cfg.Settings.GetMaxRuntimeMs()))
	if seconds := p.options.seconds; seconds > 0 && seconds < leastSeconds {
		return nil, fmt.Errorf("a time of %ds: want at least 2 minutes, since a worker takes no task in its last minute", seconds)
	}
	return p, nil
}

func newBatchSystem(settings *volleyv1.Provider) (batchSystem, userOptions, error) {
	if settings.GetPbs() != nil {
		return newPBS(settings.GetPbs().GetOptions())
	}
	return newSlurm(settings.GetSlurm())
}

// Offers has one offer for each size of node and type of GPU, those without GPUs and the commonest first.
func (p *pilotProvider) Offers(ctx context.Context) (offers []*volleyv1.Offer, err error) {
	found, err := p.system.readSite(ctx)
	if err != nil {
		return nil, asRefusal(provider.ErrSettings, err)
	}
	kinds := found.kinds
	slices.SortStableFunc(kinds, func(a, b nodeKind) int {
		return cmp.Or(cmp.Compare(a.gpus, b.gpus), cmp.Compare(a.least.cpus, b.least.cpus), cmp.Compare(b.nodes, a.nodes),
			cmp.Compare(lowerLimit(b.seconds, defaultSeconds), lowerLimit(a.seconds, defaultSeconds)))
	})
	isUnfit := func(k nodeKind) bool {
		return k.cpus < p.options.cpus || k.gpus < p.options.gpus || k.memory < p.options.memory ||
			k.seconds > 0 && k.seconds < p.options.seconds || p.options.gpuType != "" && !strings.EqualFold(k.gpuType, p.options.gpuType)
	}
	if fitting := slices.DeleteFunc(slices.Clone(kinds), isUnfit); len(fitting) > 0 { // otherwise the server says what is wrong
		kinds = fitting
	}
	found.kindOfOffer = map[string]nodeKind{}
	for _, kind := range kinds {
		kind.seconds = max(lowerLimit(kind.seconds, defaultSeconds), kind.least.seconds)
		a := p.options.withDefaults(kind.allocation)
		a.memory = lowerLimit(a.memory, cmp.Or(p.options.memoryPerCPU*a.cpus, p.options.memoryPerGPU*a.gpus))
		offer := &volleyv1.Offer{
			Name: kind.partition, Size: &volleyv1.Resources{CpuMilli: a.cpus * 1000, MemoryBytes: a.memory << 20, Gpu: a.gpus}, Resizable: true,
			MachinesPerLaunch: uint32(p.options.nodes), MaxRuntimeMs: a.seconds * 1000, PricePerHour: p.settings.GetPricePerHour(), GpuModel: kind.gpuType,
		}
		if len(kinds) > 1 {
			offer.Name += strings.TrimRight(fmt.Sprintf(" cpu=%d,mem=%dG,gpu=%d %s", a.cpus, a.memory>>10, a.gpus, kind.gpuType), " ")
		}
		if _, exists := found.kindOfOffer[offer.GetName()]; !exists {
			offers, found.kindOfOffer[offer.GetName()] = append(offers, offer), kind
		}
	}
	p.site.Store(found)
	return offers, nil
}

func (p *pilotProvider) DescribeOtherGPUs() string { return p.site.Load().otherGPUs }

// sizeJob joins the need of a launch with the user's options and the site's rules.
func (p *pilotProvider) sizeJob(r provider.Request) jobRequest {
	offer, known := r.Launch.GetOffer(), p.site.Load()
	a, kind := allocationOf(offer.GetSize(), max(r.Launch.GetMachines(), 1), offer.GetMaxRuntimeMs()), known.kindOfOffer[offer.GetName()]
	a.cpus = max(a.cpus, divideUp(kind.least.cpus, a.nodes), 1)
	if a.memory > 0 {
		a.memory = max(a.memory, divideUp(kind.least.memory, a.nodes))
	}
	a = p.options.withDefaults(a)
	if each := p.options.memoryPerCPU; each > 0 { // then there is no other way to ask for memory
		a.cpus = max(a.cpus, divideUp(a.memory, each))
	} else if each := p.options.memoryPerGPU; each > 0 && a.gpus > 0 {
		a.gpus = max(a.gpus, divideUp(a.memory, each))
	}
	if a.memory == 0 && p.options.memoryPerCPU+p.options.memoryPerGPU == 0 {
		a.memory = kind.raiseDefault(r.UsualMemoryBytes>>20, a.cpus)
	}
	job := jobRequest{allocation: a, gpuType: known.chooseGPUType(offer), disk: divideUp(p.settings.GetDiskBytes(), 1<<20)}
	if p.hasGPUOption {
		job.gpuType = p.options.gpuType
	}
	return job
}

// buildJob returns the command that submits a launch, and the script that it reads.
func (p *pilotProvider) buildJob(r provider.Request) (submit []string, script string) {
	a, stem := p.sizeJob(r), shell.Join(p.filePrefix+r.Launch.GetId())
	// The last of a flag counts: the job's size goes after that of the launch, and before the user's flags.
	args := r.WorkerArgs("-")
	split := len(args) - len(p.settings.GetWorkerArgs())
	line := strings.Join([]string{shell.Join(p.binary), shell.Join(args[:split]...), p.system.sizeFlags(a.allocation), shell.Join(args[split:]...)}, " ")
	script = shell.WorkerScriptInLogin(p.usesOwnLogin, p.settings.GetSetup(), strings.TrimSpace(line), r.Token)
	if a.gpuType != "" {
		script = "export " + gpuname.ModelVariable + "=" + shell.Join(a.gpuType) + "\n" + script
	}
	if a.nodes > 1 {
		script = fmt.Sprintf("(umask 077; cat >%[1]s.sh) <<'END_OF_WORKER'\n%[2]sEND_OF_WORKER\nexec %[3]s /bin/bash %[1]s.sh\n", stem, script, p.system.spawnCommand())
	}
	if !p.options.hasOutput {
		script = "exec >>" + stem + ".log 2>&1\n" + script
	}
	return p.system.submitCommand(p.namePrefix+r.Launch.GetId(), a), "#!/bin/bash\n" + script
}

func (p *pilotProvider) Describe(_ context.Context, r provider.Request) (string, error) {
	r.Token = shell.HiddenToken
	submit, script := p.buildJob(r)
	return fmt.Sprintf("%s <<'END_OF_JOB'\n%sEND_OF_JOB\n", shell.Join(submit...), script), nil
}

// Try blames the size of a launch only if the site takes a small job with the same options.
func (p *pilotProvider) Try(ctx context.Context, r provider.Request) error {
	submit, _ := p.buildJob(r)
	err := p.system.trySubmit(ctx, submit)
	if err == nil || hasPrinted(err, submitLimit) {
		return nil
	}
	offer := r.Launch.GetOffer()
	for gpus := range min(offer.GetSize().GetGpu(), 1) + 1 { // some partitions demand a GPU
		small := &volleyv1.Offer{Name: offer.GetName(), MaxRuntimeMs: offer.GetMaxRuntimeMs(), Size: &volleyv1.Resources{Gpu: gpus}}
		r.Launch, r.UsualMemoryBytes = &volleyv1.Launch{Id: r.Launch.GetId(), Offer: small}, 0
		submit, _ = p.buildJob(r)
		if smallErr := p.system.trySubmit(ctx, submit); smallErr == nil {
			return classifySubmitError(err)
		}
	}
	return asRefusal(provider.ErrSettings, err)
}

func (p *pilotProvider) Start(ctx context.Context, r provider.Request) (provider.Status, error) {
	status := provider.Status{LaunchID: r.Launch.GetId()}
	launches, err := p.findLaunches(ctx)
	if known, ok := launches[status.LaunchID]; ok || err != nil {
		return known, err
	}
	if err := os.MkdirAll(filepath.Dir(p.filePrefix), 0o700); err != nil {
		return status, fmt.Errorf("%w: %w: set XDG_CACHE_HOME to a directory that the nodes share", provider.ErrSettings, err)
	}
	submit, script := p.buildJob(r)
	out, err := runCommand(ctx, script, submit...)
	if err != nil {
		return status, classifySubmitError(err)
	}
	status.ProviderID = parseJobID(out)
	return status, os.WriteFile(p.filePrefix+status.LaunchID+".id", []byte(status.ProviderID), 0o600)
}

var jobIDLine = lazyregexp.New(`(?m)(?:^|batch job )(\d[^\s;]*)(?:;.*| on cluster .*|\s*)$`)

// parseJobID skips what a site's wrappers print, and the name of the cluster. If it finds none, the queue has the id.
func parseJobID(out string) string {
	if m := jobIDLine.FindStringSubmatch(out); m != nil {
		return m[1]
	}
	return ""
}

// findLaunches returns those in the queue, and those that have ended and still have files.
func (p *pilotProvider) findLaunches(ctx context.Context) (map[string]provider.Status, error) {
	launches := map[string]provider.Status{}
	// Files first: the job of each was submitted before the queue is read.
	files, _ := fs.Glob(os.DirFS(filepath.Dir(p.filePrefix)), p.namePrefix+"*.id") // the pattern is valid
	for _, name := range files {
		id := strings.TrimSuffix(name[len(p.namePrefix):], ".id")
		launches[id] = provider.Status{LaunchID: id, ProviderID: readLastLines(p.filePrefix + id + ".id"), Phase: provider.Ended, Reason: "the job has left the queue"}
	}
	jobs, err := p.system.listJobs(ctx)
	// A reason may be older than the end of a job, which stays in the list for some minutes.
	mayUseLimits := slices.ContainsFunc(jobs, func(job provider.Status) bool { return job.Phase != provider.Queued && job.Reason != "CANCELLED" })
	for _, job := range jobs {
		if !mayUseLimits && userLimitReason.MatchString(job.Reason) {
			job.Scope, job.WaitingHelps = provider.ScopeSize, true
		}
		id, isOurs := strings.CutPrefix(job.LaunchID, p.namePrefix)
		if isOurs && (job.Phase != provider.Ended || launches[id].Phase == provider.Ended) {
			job.LaunchID = id
			launches[id] = job
		}
	}
	return launches, err
}

func (p *pilotProvider) List(ctx context.Context) (all []provider.Status, err error) {
	launches, err := p.findLaunches(ctx)
	if err != nil {
		return nil, err
	}
	for id, status := range launches {
		if status.Phase == provider.Ended && !p.options.hasOutput {
			status.Reason += ": " + cmp.Or(readLastLines(p.filePrefix+id+".log"), "it has written no log to "+filepath.Dir(p.filePrefix))
		} else if status.Phase == provider.Queued && (lastingReason.MatchString(status.Reason) || status.Scope == provider.ScopeSize) {
			if sizeReason.MatchString(status.Reason) {
				status.Scope = provider.ScopeSize
			}
			status.Phase, status.Reason = provider.Ended, "it would wait for ever ("+status.Reason+"): ask for a --time and a size that the site allows"
		}
		all = append(all, status)
	}
	return all, nil
}

// readLastLines returns nothing for a file that cannot be read.
func readLastLines(path string) string {
	file, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer file.Close()
	_, _ = file.Seek(-4096, io.SeekEnd) // a shorter file is read from its start
	tail, _ := io.ReadAll(file)
	return shell.LastLines(string(tail))
}

func (p *pilotProvider) End(ctx context.Context, launchID string) error {
	if err := p.system.cancelJob(ctx, p.namePrefix+launchID); err != nil {
		return err
	}
	for _, extension := range []string{".sh", ".log", ".id"} {
		os.Remove(p.filePrefix + launchID + extension)
	}
	return nil
}

func (p *pilotProvider) Close() error { return nil }
