// SPDX-License-Identifier: Apache-2.0

package project

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

var (
	pythonName = lazyregexp.New(`^(python|pypy|ipython)[0-9.]*$`)
	moduleName = lazyregexp.New(`^[A-Za-z_]\w*(\.[A-Za-z_]\w*)*$`)
	shells     = map[string]bool{"sh": true, "bash": true, "dash": true, "zsh": true, "ksh": true}
)

// hasKnownWrites reports whether the finder can tell what a program writes.
func hasKnownWrites(name string) bool {
	return pythonName.MatchString(name) || shells[name] || slices.Contains(readers, name) || slices.Contains(copiers, name) ||
		slices.Contains([]string{"py", "sh"}, extensionOf(name))
}

// launchers are programs that find a project by files of these names.
var launchers = map[string][]string{
	"uv":     {"pyproject.toml", "uv.lock", ".python-version", "uv.toml"},
	"poetry": {"pyproject.toml", "poetry.lock"},
	"pipenv": {"Pipfile", "Pipfile.lock"},
	"julia":  {"Project.toml", "Manifest.toml"},
}

// builders are programs that read a whole project by their own rules.
var builders = strings.Fields("go cargo cmake npm npx yarn pnpm snakemake nextflow")

// evalOptions are the options after which interpreters take inline source.
var evalOptions = []string{"-e", "-E", "--eval", "-batch"}

func readSource(path string) []byte {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() > maxSource {
		return nil
	}
	src, err := os.ReadFile(path)
	if err != nil {
		return nil
	}
	return src
}

// scriptLanguage returns the language of a script by its `#!` line, or "".
func scriptLanguage(path string) string { return shebangLanguage(firstLine(path)) }

func firstLine(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close() // opened for reading
	text, err := io.ReadAll(io.LimitReader(f, 256))
	if err != nil {
		return ""
	}
	line, _, _ := strings.Cut(string(text), "\n")
	return line
}

func shebangLanguage(line string) string {
	line, ok := strings.CutPrefix(line, "#!")
	if !ok {
		return ""
	}
	for w := range strings.FieldsSeq(line) {
		switch base := filepath.Base(w); {
		case pythonName.MatchString(base), base == "uv":
			return "py"
		case shells[base]:
			return "sh"
		case base == "Rscript":
			return "r"
		case base == "julia":
			return "jl"
		case base == "node":
			return "js"
		case base == "perl":
			return "pl"
		case base == "octave", base == "matlab":
			return "m"
		}
	}
	return ""
}

var (
	// readers are programs that only read their arguments.
	readers = strings.Fields("ls cat head tail wc grep egrep fgrep rg find du tree diff cmp sort uniq cut awk sed tar zip cp rsync md5sum sha1sum sha256sum file stat less more")
	// wrappers run the program that follows them.
	wrappers = strings.Fields("env nice nohup time exec sudo command ionice stdbuf setsid")
	// copiers write their last argument.
	copiers = strings.Fields("cp mv ln install rsync ffmpeg convert magick")
)

// outputArgs returns the indexes of the words that name what a command writes.
func outputArgs(words []string) map[int]bool {
	out := map[int]bool{}
	first := 0
	for first < len(words) && (slices.Contains(wrappers, words[first]) || first > 0 && strings.Contains(words[first], "=") && !strings.HasPrefix(words[first], "-")) {
		first++
	}
	if first >= len(words) {
		return out
	}
	name := filepath.Base(words[first])
	var operands []int
	target := false
	for i := first + 1; i < len(words); i++ {
		w := words[i]
		switch {
		case w == "-o" && i+1 < len(words) && !slices.Contains([]string{"find", "grep", "egrep", "fgrep", "rg", "ls", "ps", "ssh", "test", "bash", "sh"}, name),
			slices.Contains([]string{"-t", "--target-directory"}, w) && i+1 < len(words) && slices.Contains(copiers[:4], name),
			w == "-O" && i+1 < len(words) && name == "wget", w == "-d" && i+1 < len(words) && name == "unzip":
			i++
			out[i], target = true, target || w != "-o"
		case strings.HasPrefix(w, "of=") && name == "dd", strings.HasPrefix(w, "--output="), strings.HasPrefix(w, "--target-directory="):
			out[i], target = true, true
		case !strings.HasPrefix(w, "-") || w == "-":
			operands = append(operands, i)
		}
	}
	switch {
	case name == "tar":
		tarOutputs(words, first+1, out)
	case name == "zip" && len(operands) > 0:
		out[operands[0]] = true
	case slices.Contains(copiers, name) && !target && len(operands) > 1:
		out[operands[len(operands)-1]] = true
	}
	return out
}

// tarOutputs marks the archive that tar creates, or the directory that it
// extracts to.
func tarOutputs(words []string, first int, out map[int]bool) {
	creates, archive, dir := false, -1, -1
	for i := first; i < len(words); i++ {
		w := words[i]
		letters := w
		if strings.HasPrefix(w, "--") {
			creates = creates || w == "--create"
			if strings.HasPrefix(w, "--file=") {
				archive = i
			}
			continue
		}
		if i > first && !strings.HasPrefix(w, "-") {
			continue
		}
		creates = creates || strings.ContainsAny(letters, "cru")
		if strings.Contains(letters, "f") && i+1 < len(words) {
			i++
			archive = i
		} else if w == "-C" && i+1 < len(words) {
			i++
			dir = i
		}
	}
	switch {
	case creates && archive >= 0 && words[archive] != "-":
		out[archive] = true
	case !creates && dir >= 0:
		out[dir] = true
	}
}

// compressed maps compression programs to the suffix that they append.
var compressed = map[string]string{"gzip": ".gz", "pigz": ".gz", "bzip2": ".bz2", "xz": ".xz", "zstd": ".zst"}
