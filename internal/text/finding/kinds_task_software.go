// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds about the image or the Python environment of a job.
var (
	ImageVariablesGuessed = define(topicInputs, &Kind{
		Name:           "image-variables-guessed",
		Severity:       Warning,
		Meaning:        "An image sets variables in a script, which Volley reads but does not run.",
		Remedy:         "set them in `env`",
		FunctionRemedy: "set them in env={…}",
	})
	RegistryUnreachable = define(topicInputs, &Kind{
		Name:     "registry-unreachable",
		Severity: Warning,
		Meaning:  "The registry cannot be reached, so the job uses the digest that this folder resolved last.",
	})
	PathNotInImage = define(topicInputs, &Kind{
		Name:     "path-not-in-image",
		Severity: Warning,
		Meaning:  "The job names a path of yours that tasks in its image do not see.",
		Remedy:   "add it to `image.mounts`",
	})
)
