// SPDX-License-Identifier: Apache-2.0

package usualwords

import (
	"os"
	"os/exec"
	"strings"

	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/sharding"
)

// usualPrograms are taken for programs even if only the job's image or its machines have them.
const usualPrograms = "python python3 torchrun accelerate deepspeed mpirun uv Rscript julia"

// guessProgram returns the words that start the program which an argument names, or nil if it names none. With
// takesFiles, a script is more likely an input, unless it is written as a shell would run it.
func guessProgram(word string, takesFiles bool) []string {
	if _, err := os.Stat(word); err == nil {
		if takesFiles && !strings.HasPrefix(word, "./") {
			return nil
		}
		return jobfile.CommandOfProgram(word)
	}
	first, _, isShellLine := strings.Cut(word, " ")
	if _, err := exec.LookPath(first); err != nil && !hasWord(usualPrograms, first) {
		return nil
	}
	if isShellLine {
		return []string{"sh", "-c", word}
	}
	return []string{word}
}

// plainWordRE matches the arguments that no shell changes. Those with placeholders are among them.
var plainWordRE = lazyregexp.New(`^([\w@%+:,./-]=?|\{\w*\})+$`)

func joinForShell(words []string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = word
		if !plainWordRE.MatchString(word) {
			quoted[i] = sharding.ShellQuote(word)
		}
	}
	return strings.Join(quoted, " ")
}
