// SPDX-License-Identifier: Apache-2.0

package finding

// ShellStaysHere is about the key `shellEnv`.
var ShellStaysHere = define(topicJobFiles, &Kind{
	Name:           "shell-stays-here",
	Severity:       Critical,
	Meaning:        "The job reads variables of your shell, and may run on other machines too, which never get those.",
	Remedy:         "name them in `passEnv`, or in `secrets` for a token or a key",
	CommandRemedy:  "add --env NAME, or --secret NAME for a token or a key",
	FunctionRemedy: "name them in passEnv=, or in secrets= for a token or a key",
})
