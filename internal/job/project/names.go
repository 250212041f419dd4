// SPDX-License-Identifier: Apache-2.0

package project

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// Words that mark options for outputs, and files and directories with results.
// Only whole words match, since `routes` contains "out" and `distances` "dist".
var (
	nameWord    = lazyregexp.New(`[A-Z]?[a-z]+|[A-Z]+`)
	writingWord = lazyregexp.New(`^(out|outputs?|logs?|logging|save|dest|destination|results?|write|exports?|tmp|temp|cache)(dir|directory|file|folder|path|name|root|prefix)?$`)
	// readingWord overrides writingWord: --log-config is read.
	readingWord = lazyregexp.New(`^(in|input|conf|config|cfg|format|level|every|interval|freq)$`)
	resultWord  = lazyregexp.New(`^(runs|checkpoints?|ckpts?|wandb|build|dist)$`)
)

var (
	scratchWord = lazyregexp.New(`^(cache|cached|tmp|temp|lock)$`)
	inputWord   = lazyregexp.New(`^(in|inputs?|raw|img|imgs)$`)
	placeholder = lazyregexp.New(`\{[^{}/]*\}`)
)

func hasWord(name string, word *lazyregexp.Regexp) bool {
	return slices.ContainsFunc(nameWord.FindAllString(name, -1), func(w string) bool { return word.MatchString(strings.ToLower(w)) })
}

// isOutputOption reports whether the name of an option suggests an output.
func isOutputOption(name string) bool {
	return strings.EqualFold(strings.TrimLeft(name, "-"), "o") || hasWord(name, writingWord) && !hasWord(name, readingWord)
}

// isInputOption reports whether the name of an option suggests an input:
// --config, --data-dir, --input.
func isInputOption(name string) bool {
	if isOutputOption(name) {
		return false
	}
	name = strings.ToLower(strings.TrimLeft(name, "-"))
	for _, in := range []string{"conf", "cfg", "data", "input", "train", "test", "valid", "vocab", "corpus", "images", "source", "src", "param", "spec", "settings"} {
		if strings.Contains(name, in) {
			return true
		}
	}
	return name == "in" || name == "i"
}

// isCode reports whether a file is source code, by its extension.
func isCode(path string) bool {
	_, known := languages[extensionOf(path)]
	return known || slices.Contains([]string{"py", "ipynb", "sh", "bash"}, extensionOf(path))
}

func extensionOf(file string) string {
	return strings.ToLower(strings.TrimPrefix(filepath.Ext(file), "."))
}
