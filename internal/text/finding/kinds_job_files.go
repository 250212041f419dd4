// SPDX-License-Identifier: Apache-2.0

package finding

// The kinds about the text of a job file, and its script.
var (
	LookalikeCharacter = define(topicJobFiles, &Kind{
		Name:     "lookalike-character",
		Severity: Warning,
		Meaning:  "The job file has an invisible character, or a typographic quote or dash, as text from a web page often does.",
		Remedy:   "replace it, or put the text in quotes if it is meant",
	})
	PlaceholderNotReplaced = define(topicJobFiles, &Kind{
		Name:     "placeholder-not-replaced",
		Severity: Warning,
		Meaning:  "Some text looks like a placeholder, but tasks do not get the value that it seems to name.",
		Remedy:   "correct its name, or double its braces if it is meant as text",
	})
	VariableNotExpanded = define(topicJobFiles, &Kind{
		Name:     "variable-not-expanded",
		Severity: Warning,
		Meaning:  "A `$NAME` stands where no shell reads it, or where a parameter was probably meant.",
		Remedy:   "write the placeholder or the whole value",
	})
	VariablesNotSent = define(topicJobFiles, &Kind{
		Name:           "variables-not-sent",
		Severity:       Warning,
		Meaning:        "The program seems to read variables of your shell that only you can decide to send: secrets, paths of this machine, or any for an image.",
		Remedy:         "name them in `passEnv`, or in `secrets`",
		CommandRemedy:  "add --env NAME, or --secret NAME for a token or a key",
		FunctionRemedy: `add passEnv=["NAME"], or secrets=["NAME"] for a token or a key`,
	})
	VariablesSentAsSecrets = define(topicJobFiles, &Kind{
		Name:           "variables-sent-as-secrets",
		Severity:       Warning,
		Meaning:        "A pattern in `passEnv` matches variables that look like secrets, so a new value invalidates no cached result.",
		Remedy:         "confirm that with `secrets: [<names>]`, or write the whole name in passEnv if a variable is no secret",
		CommandRemedy:  "confirm that with --secret NAME, or write --env NAME if a variable is no secret",
		FunctionRemedy: `confirm that with secrets=["NAME"], or write the whole name in passEnv if a variable is no secret`,
	})
	CredentialsExpire = define(topicJobFiles, &Kind{
		Name:           "credentials-expire",
		Severity:       Warning,
		Meaning:        "The job uses your AWS credentials, which are temporary. They are renewed while a command or script waits for it.",
		Remedy:         "keep `volley run` or `volley wait` running, or write `credentials: worker` if the workers have a role",
		CommandRemedy:  "keep this command or `volley wait` running, or add --set credentials=worker if the workers have a role",
		FunctionRemedy: `keep the script running, or give credentials="worker" if the workers have a role`,
	})
	CredentialsNotRenewed = define(topicRunning, &Kind{
		Name:          "credentials-not-renewed",
		Severity:      Warning,
		IsOutsideJobs: true,
		Meaning:       "A command that waits for a job cannot give it new AWS credentials, so its tasks fail when the old ones expire.",
	})
	GPUVariableReplaced = define(topicJobFiles, &Kind{
		Name:     "gpu-variable-replaced",
		Severity: Warning,
		Meaning:  "The job sets a variable by which Volley gives each task its GPUs.",
		Remedy:   "remove the variable",
	})
	SeveralMIGInstances = define(topicJobFiles, &Kind{
		Name:     "several-mig-instances",
		Severity: Warning,
		Meaning:  "A task asks for several MIG instances, of which a process may use only one.",
		Remedy:   "ask for a larger profile, or start a process for each UUID in CUDA_VISIBLE_DEVICES",
	})
	LauncherConflict = define(topicJobFiles, &Kind{
		Name:     "launcher-conflict",
		Severity: Warning,
		Default:  Fail,
		Meaning:  "A call of torchrun, accelerate, DeepSpeed or mpirun contradicts `multiNode`, so the ranks may not make one training.",
		Remedy:   "change the launcher's options, or `multiNode`",
	})
	RankVariableIgnored = define(topicJobFiles, &Kind{
		Name:     "rank-variable-ignored",
		Severity: Warning,
		Meaning:  "The job sets a variable that Volley sets for each rank.",
		Remedy:   "remove it; to force a value, write `export <subject>=…` in `run`",
	})
)
