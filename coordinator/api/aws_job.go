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

	"github.com/volley-batch/volley/coordinator/internal/jobspec"
	"github.com/volley-batch/volley/coordinator/internal/request"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/cluster/secret"
	"github.com/volley-batch/volley/internal/image"
	"github.com/volley-batch/volley/internal/image/imagespec"
	"github.com/volley-batch/volley/internal/text"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxStartError bounds AwsJob.start_error in a job, in bytes: each attempt reports it.
const maxStartError = 1000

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
	if err := jobspec.CheckAwsJob(spec); err != nil {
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
		return status.Errorf(codes.FailedPrecondition, "definition %s: on the coordinator: %v", request.Clip(spec.GetOrigin().GetDefinition()), failure)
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
		return request.Invalid("container.%v", err)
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
	if img, platform := container.GetImage(), spec.GetAws().GetPlatform(); platform != "" {
		variant := imagespec.Variant(img, platform)
		if variant == nil {
			failAtStart(spec, image.PullFailure(fmt.Errorf("cpuArchitecture asks for %s, and the image is for %s", platform, strings.Join(imagespec.Platforms(img), ", "))))
			return nil
		}
		img.Variants = []*volleyv1.ImageVariant{variant}
	}
	if container.GetDirectory() == "" {
		applyImageConfiguration(spec)
	}
	return nil
}

// resolveImage completes an image that has only its name. failure is that of the registry.
func (c *awsJobCompleter) resolveImage(ctx context.Context, container *volleyv1.Container) (failure, err error) {
	name := container.GetImage().GetName()
	if name == "" || len(name) > jobspec.MaxImageName {
		return nil, request.Invalid("container.image.name %q must have 1 to %d bytes", request.Clip(name), jobspec.MaxImageName)
	}
	var loaded []*volleyv1.Image
	if err := c.engine.View(ctx, func(st *state.State) { loaded = st.LoadedImages() }); err != nil {
		return nil, request.ToStatus(err)
	}
	img := image.FindLoaded(loaded, name)
	if img == nil {
		img, failure = c.images.Resolve(ctx, name, request.RightsOf(ctx).IsOperator())
	}
	if ctx.Err() != nil {
		return nil, request.ToStatus(ctx.Err())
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
		return request.Invalid("the image %q runs the job as a process of the node, which cannot have %s: remove that, or use a container image", c.GetImage().GetName(), what)
	}
	for _, m := range c.GetMounts() {
		if m.GetSource() != m.GetTarget() {
			return refuse(fmt.Sprintf("%s mounted at %s", request.Clip(cmp.Or(m.GetSource(), "a volume")), request.Clip(m.GetTarget())))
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
	return request.ToStatus(err)
}
