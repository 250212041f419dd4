// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/internal/image"
	"github.com/volley-batch/volley/internal/image/imagespec"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// addContainerFacts adds the image of a job and how tasks run in it. c may be nil.
func addContainerFacts(f *facts, c *volleyv1.Container) {
	if c == nil {
		return
	}
	text := c.GetImage().GetName()
	if platforms := imagespec.Platforms(c.GetImage()); len(platforms) > 0 { // a hidden job has none
		text += " (" + strings.Join(platforms, ", ") + ")"
	}
	if c.GetUser() != "" {
		text += ", as " + c.GetUser()
	}
	if c.GetDirectory() != "" {
		text += ", in " + c.GetDirectory()
	}
	if c.GetReadOnly() {
		text += ", read-only"
	}
	if n := c.GetSharedMemoryBytes(); n > 0 {
		text += ", " + render.Bytes(n) + " of shared memory"
	}
	f.add("image", "%s", render.Clean(text))
	f.add("digest", "%s", render.Clean(c.GetImage().GetDigest()))
	f.add("entrypoint", "%s", commandLine(&volleyv1.JobSpec{Command: c.GetEntrypoint()}))
	for _, m := range c.GetMounts() {
		text := cmp.Or(m.GetSource(), "an empty directory") + " at " + m.GetTarget()
		if m.GetSizeBytes() > 0 {
			text = "memory at " + m.GetTarget() + ", up to " + render.Bytes(m.GetSizeBytes())
		}
		if m.GetReadOnly() {
			text += ", read-only"
		}
		f.add("mount", "%s", render.Clean(text))
	}
}

// printContainer says what the image of a job was resolved to, if it has one.
func printContainer(w io.Writer, style render.Style, spec *volleyv1.JobSpec) {
	if spec.GetContainer() == nil {
		return
	}
	f := facts{style: style}
	addContainerFacts(&f, spec.GetContainer())
	f.add("command", "%s", commandLine(spec))
	img := spec.GetContainer().GetImage()
	addImageConfiguration(&f, img)
	fmt.Fprint(w, f.String())
	if img.GetRepository() == "" && !image.IsPath(img.GetName()) {
		fmt.Fprintln(w, loadedImageNote(img))
	}
}

// addImageConfiguration adds the image's own ENTRYPOINT, CMD, WORKDIR and USER: once, unless its platforms differ.
func addImageConfiguration(f *facts, img *volleyv1.Image) {
	words := func(list []string) string { return cmp.Or(commandLine(&volleyv1.JobSpec{Command: list}), "none") }
	var texts []string
	for _, v := range img.GetVariants() {
		texts = append(texts, fmt.Sprintf("ENTRYPOINT %s; CMD %s; WORKDIR %s; USER %s",
			words(v.GetEntrypoint()), words(v.GetCmd()), cmp.Or(v.GetDirectory(), "/"), cmp.Or(v.GetUser(), "root")))
	}
	if same := slices.Compact(slices.Clone(texts)); len(same) == 1 {
		f.add("image has", "%s", render.Clean(same[0]))
		return
	}
	for i, v := range img.GetVariants() {
		f.add("image has", "%s", render.Clean(texts[i]+" ("+v.GetPlatform()+")"))
	}
}

// loadedImageNote says that a name stands for an image from `volley image load`, which hides the registry's.
func loadedImageNote(img *volleyv1.Image) string {
	return fmt.Sprintf("%s is a loaded image, so no registry was asked; `volley image rm %[1]s` forgets it", render.Clean(img.GetName()))
}

// checkVolumeFlag refuses the `-v SOURCE:TARGET` of `docker run`. Here -v takes no value, so that it is among args.
func checkVolumeFlag(cmd *cobra.Command, args []string) error {
	if dash := cmd.ArgsLenAtDash(); dash >= 0 {
		args = args[:dash]
	}
	for _, arg := range args {
		if !cmd.Flags().Changed("verbose") || !strings.Contains(arg, ":/") || strings.Contains(arg, "://") {
			continue
		}
		if _, err := os.Stat(arg); err != nil {
			return usagef("-v means --verbose: for a mount, write --mount %s", sharding.ShellQuote(arg))
		}
	}
	return nil
}
