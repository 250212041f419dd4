// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"runtime"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/awsid"
	"github.com/volley-batch/volley/internal/image"
	"github.com/volley-batch/volley/internal/image/imagespec"
	"github.com/volley-batch/volley/internal/lazyregexp"
	"github.com/volley-batch/volley/internal/secret"
	"github.com/volley-batch/volley/internal/text"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxStartError bounds AwsJob.start_error in a job, in bytes: each attempt reports it.
const maxStartError = 1000

var (
	awsRegionRE = lazyregexp.New(`^[A-Za-z0-9_.-]{0,64}$`)
	ulimitNames = []string{"core", "cpu", "data", "fsize", "locks", "memlock", "msgqueue", "nice", "nofile", "nproc", "rss", "rtprio", "rttime", "sigpending", "stack"}
)

// awsJobCompleter does for a job with JobSpec.aws what a client does for a job file, and what AWS does when it
// starts a container. See AwsJob.
type awsJobCompleter struct {
	engine  Engine
	cache   *AwsCache
	secrets *secret.Keeper // may be nil
	images  image.Resolver
}

// completeSpec changes a spec that has not been validated yet.
func (c *awsJobCompleter) completeSpec(ctx context.Context, spec *volleyv1.JobSpec) error {
	aws := spec.GetAws()
	if aws == nil {
		return c.completeJobFile(ctx, spec)
	}
	if err := checkAwsJob(spec); err != nil {
		return err
	}
	view, err := c.cache.get(ctx)
	if err != nil {
		return err
	}
	aws.IdPrefix = view.jobPrefix
	if err := addTaskVariables(spec, view, c.secrets); err != nil {
		return err
	}
	if !awsid.RunsAsOnAws(spec) {
		return c.completeJobFile(ctx, spec)
	}
	if err := c.completeContainer(ctx, spec, view.settings.GetHostImage()); err != nil {
		return err
	}
	for _, command := range commandsOf(spec) {
		if len(*command) == 0 {
			failAtStart(spec, "CannotStartContainerError: no command specified: give one in the job definition or in containerOverrides")
			*command = []string{"false"} // never started
		}
	}
	if aws.GetStartError() != "" {
		// Any node can fail it.
		spec.Container, aws.StartError = nil, text.Clip(aws.GetStartError(), maxStartError)
	}
	return c.completeMultiNode(ctx, spec)
}

// completeJobFile resolves an image that a definition from a job file has left open.
func (c *awsJobCompleter) completeJobFile(ctx context.Context, spec *volleyv1.JobSpec) error {
	if container := spec.GetContainer(); container == nil || spec.GetOrigin().GetDefinition() == "" || len(container.GetImage().GetVariants()) > 0 {
		return nil
	}
	failure, err := c.resolveImage(ctx, spec.GetContainer())
	if failure != nil {
		return status.Errorf(codes.FailedPrecondition, "definition %s: on the coordinator: %v", clip(spec.GetOrigin().GetDefinition()), failure)
	}
	return err
}

// failAtStart makes every attempt fail for a reason, unless there is one already.
func failAtStart(spec *volleyv1.JobSpec, reason string) {
	spec.Aws.StartError = cmp.Or(spec.GetAws().GetStartError(), strings.ToValidUTF8(reason, "?"))
}

// commandsOf returns the commands that tasks run. A job without a command of its own has one for each node group.
func commandsOf(spec *volleyv1.JobSpec) (commands []*[]string) {
	for _, g := range spec.GetMultiNode().GetGroups() {
		if len(g.GetCommand()) > 0 || len(spec.GetCommand()) == 0 {
			commands = append(commands, &g.Command)
		}
	}
	if len(commands) == 0 || len(spec.GetCommand()) > 0 {
		commands = append(commands, &spec.Command)
	}
	return commands
}

func (c *awsJobCompleter) completeContainer(ctx context.Context, spec *volleyv1.JobSpec, hostImage string) error {
	container := spec.GetContainer()
	if container == nil || spec.GetAws().GetStartError() != "" {
		return nil
	}
	if err := sharding.CheckContainer(container); err != nil {
		return invalid("container.%v", err)
	}
	if name := container.GetImage().GetName(); len(container.GetImage().GetVariants()) == 0 {
		if name == hostImage {
			spec.Container = nil
			return checkRunsOnHost(container)
		}
		failure, err := c.resolveImage(ctx, container)
		if failure != nil {
			failAtStart(spec, image.PullFailure(fmt.Errorf("on the coordinator: %w", failure)))
		}
		if failure != nil || err != nil {
			return err
		}
	}
	if container.GetDirectory() == "" {
		applyImageConfiguration(spec)
	}
	return nil
}

// resolveImage completes an image that has only its name. failure is that of the registry.
func (c *awsJobCompleter) resolveImage(ctx context.Context, container *volleyv1.Container) (failure, err error) {
	name := container.GetImage().GetName()
	if name == "" || len(name) > maxImageName {
		return nil, invalid("container.image.name %q must have 1 to %d bytes", clip(name), maxImageName)
	}
	var loaded []*volleyv1.Image
	if err := c.engine.View(ctx, func(st *state.State) { loaded = st.LoadedImages() }); err != nil {
		return nil, toStatus(err)
	}
	img := image.FindLoaded(loaded, name)
	if img == nil {
		img, failure = c.images.Resolve(ctx, name, rightsOf(ctx).isOperator())
	}
	if ctx.Err() != nil {
		return nil, toStatus(ctx.Err())
	}
	if failure == nil {
		container.Image = proto.CloneOf(img)
		container.Image.Name = name
	}
	return failure, nil
}

// checkRunsOnHost refuses what a process of the node cannot have. A path that is mounted onto itself is there anyway.
func checkRunsOnHost(c *volleyv1.Container) error {
	refuse := func(what string) error {
		return invalid("the image %q runs the job as a process of the node, which cannot have %s: remove that, or use a container image", c.GetImage().GetName(), what)
	}
	for _, m := range c.GetMounts() {
		if m.GetSource() != m.GetTarget() {
			return refuse(fmt.Sprintf("%s mounted at %s", clip(cmp.Or(m.GetSource(), "a volume")), clip(m.GetTarget())))
		}
	}
	switch {
	case c.GetReadOnly():
		return refuse("readonlyRootFilesystem")
	case c.GetUser() != "":
		return refuse(fmt.Sprintf("the user %q", c.GetUser()))
	}
	return nil
}

// applyImageConfiguration starts the tasks as `docker run IMAGE COMMAND` would. A job has one configuration,
// so the image loses the platforms for which it has another.
func applyImageConfiguration(spec *volleyv1.JobSpec) {
	c := spec.GetContainer()
	img := c.GetImage()
	v := cmp.Or(imagespec.Variant(img, "linux/"+runtime.GOARCH), img.GetVariants()[0])
	img.Variants = slices.DeleteFunc(img.Variants, func(other *volleyv1.ImageVariant) bool {
		return !slices.Equal(other.GetEntrypoint(), v.GetEntrypoint()) || !slices.Equal(other.GetCmd(), v.GetCmd()) ||
			other.GetUser() != v.GetUser() || other.GetDirectory() != v.GetDirectory()
	})
	c.Directory = path.Join("/", v.GetDirectory())
	if c.User = cmp.Or(c.GetUser(), v.GetUser(), "root"); !sharding.IsImageUser(c.GetUser()) { // a group by its name
		c.User, _, _ = strings.Cut(c.GetUser(), ":")
	}
	// ENTRYPOINT [""] removes that of the base image.
	if len(c.GetEntrypoint()) == 0 && !slices.Equal(v.GetEntrypoint(), []string{""}) {
		c.Entrypoint = v.GetEntrypoint()
	}
	commands, onlyEntrypoint := commandsOf(spec), false
	for _, command := range commands {
		if len(*command) == 0 {
			*command = v.GetCmd()
		}
		onlyEntrypoint = onlyEntrypoint || len(*command) == 0 || (*command)[0] == ""
	}
	if onlyEntrypoint { // a command must name a program
		for _, command := range commands {
			*command = slices.Concat(c.GetEntrypoint(), *command)
		}
		c.Entrypoint = nil
	}
}

// completeMultiNode gives the job the command of its main node, and lets nodes share a worker only if there are
// too few: on AWS each has a machine, and with it all ports.
func (c *awsJobCompleter) completeMultiNode(ctx context.Context, spec *volleyv1.JobSpec) error {
	m := spec.GetMultiNode()
	if m == nil {
		return nil
	}
	if len(spec.GetCommand()) == 0 {
		spec.Command, _, _ = sharding.RankCommand(spec, m.GetMainNode())
	}
	ready := uint32(0)
	err := c.engine.View(ctx, func(st *state.State) {
		for _, w := range st.Workers() {
			if w.Status == state.NodeReady {
				ready++
			}
		}
	})
	m.ShareWorkers = m.GetShareWorkers() && ready < m.GetNodes()
	return toStatus(err)
}

// checkAwsJob validates what JobSpec.aws says about tasks.
func checkAwsJob(spec *volleyv1.JobSpec) error {
	aws := spec.GetAws()
	switch {
	case aws == nil:
		return nil
	case awsid.RunsAsOnAws(spec) && (spec.GetRun() != "" ||
		slices.ContainsFunc(spec.GetMultiNode().GetGroups(), func(g *volleyv1.NodeGroup) bool { return g.GetRun() != "" || g.GetHostOnly() })):
		return invalid("aws excludes run and host_only: a job of AWS Batch has a command")
	case !awsRegionRE.MatchString(aws.GetRegion()):
		return invalid("aws.region %q is not the name of a region", clip(aws.GetRegion()))
	case len(aws.GetSecretSources()) > maxSecrets:
		return invalid("secrets has %d entries, at most %d are allowed", len(aws.GetSecretSources()), maxSecrets)
	case len(aws.GetUlimits()) > len(ulimitNames):
		return invalid("ulimits has %d entries, at most %d are allowed", len(aws.GetUlimits()), len(ulimitNames))
	}
	for n, s := range aws.GetSecretSources() {
		if err := cmp.Or(checkVariable("secrets", n, s.GetKey()), checkLength("the name of a secret", s.GetKey(), maxKey), checkLength("valueFrom", s.GetValue(), maxValueFrom)); err != nil {
			return err
		}
	}
	for n, u := range aws.GetUlimits() {
		switch {
		case !slices.Contains(ulimitNames, u.GetName()):
			return invalid("ulimits[%d]: the name %q is not one of %s", n, clip(u.GetName()), strings.Join(ulimitNames, ", "))
		case u.GetSoft() < -1 || u.GetHard() < -1 || uint64(u.GetSoft()) > uint64(u.GetHard()):
			return invalid("ulimits[%d] %s: the soft limit %d must be between 0 and the hard limit %d; -1 means no limit", n, u.GetName(), u.GetSoft(), u.GetHard())
		}
	}
	return nil
}

// checkJobEnv is checkEnv, but a job of AWS Batch may have names that begin with VOLLEY_. Where the worker
// sets the same variable, its value counts.
func checkJobEnv(spec *volleyv1.JobSpec, field string, env []*volleyv1.EnvVar) error {
	if !awsid.RunsAsOnAws(spec) {
		return checkEnv(field, env)
	}
	env = slices.Clone(env)
	for i, e := range env {
		if rest, ok := strings.CutPrefix(e.GetName(), "VOLLEY_"); ok {
			env[i] = &volleyv1.EnvVar{Name: "_" + rest, Value: e.GetValue()}
		}
	}
	return checkEnv(field, env)
}
