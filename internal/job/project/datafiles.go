// SPDX-License-Identifier: Apache-2.0

package project

import (
	"bytes"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

var (
	// listFiles are the extensions of files that may be lists of paths.
	listFiles   = []string{"txt", "csv", "tsv", "jsonl", "lst", "list", "scp"}
	pickleFiles = []string{"pkl", "pickle", "joblib", "pt", "pth", "ckpt"}
	// separators replaces field separators with commas.
	separators = strings.NewReplacer("\t", ",", ";", ",", "|", ",", `":`, ",")
)

const (
	// listSample ends the scan of a list when fewer than one in this many lines
	// name a file.
	listSample = 5
	// pickleHead is how many bytes of a pickle are searched for classes.
	pickleHead = 256 << 10
	// maxPickles bounds the pickles that are scanned.
	maxPickles = 64
)

// pickledModules finds the opcodes GLOBAL and STACK_GLOBAL without parsing the
// others.
func pickledModules(data []byte) []string {
	const global, shortText, memoize, stackGlobal = 'c', 0x8c, 0x94, 0x93
	text := func(b []byte) (s, rest []byte) {
		if len(b) < 2 || b[0] != shortText || len(b) < 2+int(b[1]) {
			return nil, nil
		}
		return b[2 : 2+int(b[1])], bytes.TrimPrefix(b[2+int(b[1]):], []byte{memoize})
	}
	var modules []string
	for i, op := range data {
		var module, name, rest []byte
		switch op {
		case global:
			if lines := bytes.SplitN(data[i+1:min(i+256, len(data))], []byte("\n"), 3); len(lines) == 3 {
				module, name = lines[0], lines[1]
			}
		case shortText:
			module, rest = text(data[i:])
			if name, rest = text(rest); len(rest) == 0 || rest[0] != stackGlobal {
				continue
			}
		}
		if len(module) > 0 && len(modules) < maxNamed && moduleName.Match(module) && moduleName.Match(name) && !slices.Contains(modules, string(module)) {
			modules = append(modules, string(module))
		}
	}
	return modules
}

// settingsFiles are the extensions of configuration files.
var settingsFiles = []string{"json", "yaml", "yml", "toml", "ini", "cfg", "conf"}

// maxSettings is the size in bytes of the largest configuration. A larger file
// is data.
const maxSettings = 256 << 10

var (
	settingsComment     = lazyregexp.New(`(?m)(^|[ \t])[#;].*$`)
	settingsCommentLine = lazyregexp.New(`(?m)^[ \t]*[#;].*$`)
	settingsWord        = lazyregexp.New(`([^\s"',:=\[\]{}]+)["']?[ \t]*([:=]?)`)
	// settingsText matches values that may contain spaces: a quoted string with
	// its following separator, a key with the rest of its line, or a list
	// element.
	settingsText = lazyregexp.New(`(?m)("(?:[^"\\\n]|\\.)*"|'[^'\n]*')[ \t]*([:=]?)|([\w.-]+)[ \t]*[:=][ \t]*([^\s"'\[{][^"'\n#]*)?|^[ \t]*- ([^"'\n#:]+)$`)
	// pathWord matches words of keys whose values are paths, even without a
	// slash.
	pathWord = lazyregexp.New(`^(dir|directory|folder|path|root|file)s?$`)
)

var hydraWord = lazyregexp.New(`[\w.-]+`)

// settingsBelow returns the configurations in a directory and in its groups.
func settingsBelow(dir string) []string {
	var files []string
	for _, below := range []string{"*", "*/*", "*/*/*"} {
		files = append(files, Glob(filepath.Join(dir, below))...)
	}
	return slices.DeleteFunc(files, func(file string) bool { return !slices.Contains(settingsFiles, extensionOf(file)) })
}
