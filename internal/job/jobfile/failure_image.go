// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// noProgramRE matches what the worker, shells and env say of a program that is not on PATH.
var noProgramRE = lazyregexp.New(`(?m)not found in the image, where PATH|: [^/\s]+: (command )?not found$|\benv: [^/\s]+: No such file`)

// EntrypointHint suggests the image's ENTRYPOINT if a task that ran without it has not found a program, or
// returns "". text is the tail of the task's output, or why it did not start.
func EntrypointHint(spec *volleyv1.JobSpec, text string) string {
	if !noProgramRE.MatchString(text) {
		return ""
	}
	return skippedEntrypointHint(spec)
}

// skippedEntrypointHint returns "" unless the job's image has an ENTRYPOINT, and the job runs without any.
func skippedEntrypointHint(spec *volleyv1.JobSpec) string {
	c := spec.GetContainer()
	for _, v := range c.GetImage().GetVariants() {
		words := v.GetEntrypoint()
		// The image's own command begins with it.
		if len(words) > 0 && len(c.GetEntrypoint()) == 0 && slices.Index(spec.GetCommand(), sharding.EscapeTemplate(words[0])) != 0 {
			return fmt.Sprintf("the image's ENTRYPOINT (%s) did not run: if it sets up the environment, write `entrypoint: image` under `image`, or `--set image.entrypoint=image`",
				clip(strings.Join(words, " "), 100))
		}
	}
	return ""
}

// imageModuleHint explains why a task in an image has not found a Python module.
func imageModuleHint(spec *volleyv1.JobSpec, module string) string {
	c := spec.GetContainer()
	hint := fmt.Sprintf("Python finds no module %s in the image %s: tasks use its packages, not those of this machine", module, c.GetImage().GetName())
	if c.GetReadOnly() && c.GetUser() == "" && !hasVariable(spec, "HOME") {
		hint += "; with `readOnly` HOME is /tmp: for packages in ~/.local, write `user: image`"
	}
	if more := skippedEntrypointHint(spec); more != "" {
		hint += "; " + more
	}
	return hint
}
