// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/cmd/internal/progress"
	"github.com/volley-batch/volley/internal/image"
	"github.com/volley-batch/volley/internal/image/imagespec"
	"github.com/volley-batch/volley/internal/sys/clock"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newImageCommand(a *app) *cobra.Command {
	return newCommandGroup(&cobra.Command{
		Use:   "image COMMAND",
		Short: "List, pull, load and remove container images",
		Long: `Nodes get the image of a job by themselves, and delete unused ones above
volley worker --image-space.`,
		Example: "  volley image ls\n  volley image pull python:3.12\n  volley image load app.tar",
	}, newImageLsCommand(a), newImagePullCommand(a), newImageLoadCommand(a), newImageRmCommand(a))
}

// withNewSession is withSession, but creates the state directory if there is none.
func withNewSession(ctx context.Context, a *app, do func(*session) error) error {
	return opener(a).With(ctx, folder.Needs{Create: true}, do)
}

func listImages(ctx context.Context, s *session) (all *volleyv1.ListImagesResponse, err error) {
	err = s.WithImages(ctx, func(nodes folder.Images) error {
		all, err = nodes.Images(ctx)
		return err
	})
	return all, err
}

func newImageLsCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "ls",
		Short: "List images and the space that they take",
		Long:  "List the loaded images, and those of the connected nodes. -o wide has a row for each node.",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			format, err := a.format()
			if err != nil {
				return err
			}
			return a.withSession(cmd.Context(), func(s *session) error {
				all, err := listImages(cmd.Context(), s)
				if err != nil {
					return err
				}
				return printImages(a, format, all)
			})
		},
	}
	a.outputFlag(c, "table", listFormats)
	return c
}

func printImages(a *app, format render.Format, all *volleyv1.ListImagesResponse) error {
	names := imageNames(all)
	switch format {
	case render.FormatJSON, render.FormatYAML:
		return render.One(a.out, format, render.Message(all))
	case render.FormatName:
		for _, name := range names {
			a.printf("%s\n", render.Clean(name))
		}
		return nil
	}
	if len(names) == 0 {
		defer fmt.Fprintln(a.err, "no images")
	}
	return writeImages(a.out, render.Table{Style: a.outStyle(), MaxWidth: a.width(a.out)}, all, format == render.FormatWide, time.Now())
}

// isSameImageName reports whether two names are spellings of one, as python and docker.io/library/python:latest.
func isSameImageName(a, b string) bool {
	fullA, errA := image.Canonical(a)
	fullB, errB := image.Canonical(b)
	return a == b || errA == nil && errB == nil && fullA == fullB
}

// findLoadedImage returns nil if no image was loaded under the name.
func findLoadedImage(ctx context.Context, s *session, name string) (*volleyv1.Image, error) {
	loaded, err := s.LoadedImages(ctx)
	return image.FindLoaded(loaded, name), err
}

func newImagePullCommand(a *app) *cobra.Command {
	var pool, login string
	c := &cobra.Command{
		Use:   "pull IMAGE",
		Short: "Get an image onto the nodes before a job needs it",
		Long: `Have the connected nodes get an image of a registry, or a loaded one, and wait until
they have it. The workers of a cluster go on after Ctrl-C.`,
		Example: "  volley image pull python:3.12\n  volley image pull ghcr.io/org/app:1 --pool gpu --login submitter",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			if login != "worker" && login != "submitter" {
				return usagef("--login %q: want worker or submitter", login)
			}
			if image.IsPath(args[0]) {
				return usagef("image pull %s: that is a file or directory: use `volley image load` first", args[0])
			}
			if _, err := image.Canonical(args[0]); err != nil {
				return usagef("%w", err)
			}
			return withNewSession(ctx, a, func(s *session) (err error) {
				req := &volleyv1.PullImageRequest{Pool: pool}
				if req.Image, err = findLoadedImage(ctx, s, args[0]); err == nil && req.Image == nil {
					if req.Image, err = image.Resolve(ctx, args[0]); err == nil && login == "submitter" {
						req.Login, err = image.Login(ctx, req.Image)
					}
				}
				if err != nil {
					return err
				}
				if req.Image.GetRepository() == "" {
					fmt.Fprintln(a.err, loadedImageNote(req.Image))
				}
				return s.WithImages(ctx, func(nodes folder.Images) error { return pullImage(ctx, a, nodes, req) })
			})
		},
	}
	c.Flags().StringVar(&pool, "pool", "", "only the nodes of this `pool`")
	registerFlagCompleter(a, c, "pool", offerListedPools)
	c.Flags().StringVar(&login, "login", "worker", "`whose` login for the registry the nodes use: worker, or submitter for yours")
	_ = c.RegisterFlagCompletionFunc("login", cobra.FixedCompletions([]string{"worker", "submitter"}, cobra.ShellCompDirectiveNoFileComp))
	c.ValidArgsFunction = remoteCompleter(a, 1, offerImages)
	return c
}

func pullImage(ctx context.Context, a *app, nodes folder.Images, req *volleyv1.PullImageRequest) error {
	before, err := nodes.Images(ctx)
	if err != nil {
		return err
	}
	asked, err := nodes.PullImage(ctx, req)
	if err != nil {
		return err
	}
	img := req.GetImage()
	if len(asked) == 0 {
		which := "no connected node"
		if req.GetPool() != "" {
			which += " of the pool " + req.GetPool()
		}
		return fmt.Errorf("%s can run the image %s, which is for %s: see `volley nodes`", which, img.GetName(), strings.Join(imagespec.Platforms(img), ", "))
	}
	pull := progress.NewImagePull(img, asked, before, time.Now())
	if err := pull.Follow(ctx, nodes.Images, a.err, a.terminal(a.err), a.width(a.err)); err != nil {
		return err
	}
	a.printf("%s (%s) is on %s\n", render.Clean(img.GetName()), imagespec.ShortDigest(img.GetDigest()), render.Plural(len(asked), "node"))
	return nil
}

func newImageLoadCommand(a *app) *cobra.Command {
	var name string
	c := &cobra.Command{
		Use:   "load PATH",
		Short: "Keep an image from a file or directory under a name",
		Long: `Store an image from docker save, an OCI layout or a root directory with the coordinator.
From then on, its name means this image in everybody's jobs, and no registry is asked.
PATH:TAG chooses one of several images in a file.`,
		Example: "  docker save app:1 -o app.tar && volley image load app.tar\n  volley image load ./rootfs --name app:1",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			local, err := image.Open(ctx, args[0], "")
			if err != nil {
				return usagef("%w", err)
			}
			defer local.Close() //nolint:errcheck // only read
			a.showWarnings(local.Warnings...)
			names := local.Tags
			if name != "" {
				names = []string{name}
			}
			if len(names) == 0 {
				return usagef("image load %s: the image has no name: give it one with --name", args[0])
			}
			for _, name := range names {
				if _, err := image.Canonical(name); err != nil || image.IsPath(name) {
					return usagef("image load %s: %q is not a name such as app:1: give another with --name", args[0], name)
				}
			}
			return withNewSession(ctx, a, func(s *session) error { return loadImage(ctx, a, s, local, names) })
		},
	}
	c.Flags().StringVar(&name, "name", "", "`name` of the image (default: its tags in the file)")
	return c
}

func loadImage(ctx context.Context, a *app, s *session, local *image.Local, names []string) error {
	if err := newLauncher(a).NewSubmitter(s).StoreLayers(ctx, local.Image, local); err != nil {
		return err
	}
	for _, name := range names {
		earlier, err := findLoadedImage(ctx, s, name)
		if err != nil {
			return err
		}
		img, note := proto.CloneOf(local.Image), ""
		if img.Name = name; earlier != nil && isSameImageName(earlier.GetName(), name) {
			img.Name = earlier.GetName() // the coordinator compares names as they are written
			if earlier.GetDigest() != img.GetDigest() {
				note = ", in place of " + imagespec.ShortDigest(earlier.GetDigest())
			}
		}
		if err := s.LoadImage(ctx, img); err != nil {
			return err
		}
		a.printf("loaded %s (%s)%s\n", render.Clean(name), imagespec.ShortDigest(img.GetDigest()), note)
	}
	return nil
}

func newImageRmCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "rm IMAGE...",
		Short: "Remove images",
		Long: `Forget a loaded image, and delete the copies on the connected nodes. IMAGE is a name,
or the beginning of a digest. An image stays while a job that has not ended uses it.`,
		Example: "  volley image rm python:3.12",
		Args:    cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			return a.withSession(ctx, func(s *session) error {
				return s.WithImages(ctx, func(nodes folder.Images) (first error) {
					for _, name := range args {
						if err := removeImage(ctx, a.out, nodes, name); first == nil {
							first = err
						} else if err != nil {
							a.printError(a.err, exitStatus(ctx, err), err)
						}
					}
					return first
				})
			})
		},
	}
	c.ValidArgsFunction = remoteCompleter(a, 0, offerImages)
	return c
}

// removeImage removes the images under every spelling of a name.
func removeImage(ctx context.Context, out io.Writer, nodes folder.Images, text string) error {
	all, err := nodes.Images(ctx)
	if err != nil {
		return err
	}
	if loaded := image.FindLoaded(all.GetLoaded(), text); loaded != nil {
		text = loaded.GetName()
	}
	names := slices.DeleteFunc(imageNames(all), func(name string) bool { return !isSameImageName(name, text) })
	if len(names) == 0 {
		names = []string{text} // a digest, or the coordinator has the error
	}
	for _, name := range names {
		removed, err := nodes.RemoveImage(ctx, name)
		if err != nil {
			return err
		}
		selected, _ := imagespec.Select(name, all) // RemoveImage would have had the same error
		if err := awaitImageRemoved(ctx, nodes, selected); err != nil {
			return fmt.Errorf("remove image %s: %w", name, err)
		}
		from := render.Plural(len(removed.GetNodeIds()), "node")
		if removed.GetWasLoaded() {
			from = "the coordinator and " + from
		}
		fmt.Fprintf(out, "removed %s from %s\n", render.Clean(name), from)
	}
	return nil
}

// awaitImageRemoved waits until no node lists a selected image. Workers try for six seconds to remove one that is held.
func awaitImageRemoved(ctx context.Context, nodes folder.Images, selected imagespec.Selection) error {
	const giveUpAfter, askEvery = 30 * time.Second, 100 * time.Millisecond
	for began := time.Now(); ; {
		all, err := nodes.Images(ctx)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(all.GetNodes(), func(n *volleyv1.ImagesOfNode) bool {
			return slices.ContainsFunc(n.GetImages().GetImages(), func(img *volleyv1.NodeImage) bool { return selected.IDs[img.GetId()] })
		})
		if i < 0 {
			return nil
		}
		if time.Since(began) > giveUpAfter {
			return errors.New("node " + all.GetNodes()[i].GetNodeName() + " has kept it: it is in use there, or the worker's log has the reason")
		}
		if err := clock.Sleep(ctx, askEvery); err != nil {
			return err
		}
	}
}

func offerImages(ctx context.Context, s *session, args []string, prefix string) ([]cobra.Completion, error) {
	all, err := listImages(ctx, s)
	return slices.DeleteFunc(imageNames(all), func(name string) bool {
		return !strings.HasPrefix(name, prefix) || slices.Contains(args, name)
	}), err
}
