// SPDX-License-Identifier: Apache-2.0

package reads

import (
	"path"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// IsDocument reports whether a file is named like one that is meant for people.
func IsDocument(name string) bool { return hasExtension(name, ".md", ".rst") || DescribesProject(name) }

// DescribesProject reports whether a file is a README or the like. Other documents may be prompts or data.
func DescribesProject(name string) bool {
	stem, _, _ := strings.Cut(strings.ToLower(path.Base(name)), ".")
	return slices.Contains([]string{"readme", "license", "changelog"}, stem) && hasExtension(name, "", ".md", ".rst", ".txt")
}

// IsSourceText reports whether a file is a document, a script or a configuration. In a Python process, it is Python
// that looks for those, and no compiled library.
func IsSourceText(name string) bool {
	return IsDocument(name) || hasExtension(name, ".py", ".ipynb", ".sh", ".yaml", ".yml", ".toml")
}

func hasExtension(name string, extensions ...string) bool {
	return slices.Contains(extensions, strings.ToLower(path.Ext(name)))
}

// SiblingPattern stands for the files in and below a folder that end like file.
func SiblingPattern(folder, file string) string { return path.Join(folder, "*"+path.Ext(file)) }

// ModuleOf returns the name under which the use of a module's file or folder, or of a package, is recorded.
func ModuleOf(name string) string {
	stem, _, _ := strings.Cut(path.Base(name), ".")
	return strings.ReplaceAll(strings.ToLower(stem), "-", "_")
}

// OnlyProgram returns the name of the program that a job starts, or "" if a shell has more to do than to start it.
func OnlyProgram(spec *volleyv1.JobSpec) string {
	words, line := spec.GetCommand(), strings.TrimSpace(strings.ReplaceAll(spec.GetRun(), "\\\n", " "))
	if line != "" && !strings.ContainsAny(line, "\n;|&(`<*?[") {
		words = strings.Fields(strings.TrimPrefix(line, "exec "))
	}
	if len(words) == 0 || len(spec.GetMultiNode().GetGroups()) > 0 || len(spec.GetContainer().GetEntrypoint()) > 0 {
		return ""
	}
	return path.Base(words[0])
}

// UsesNoFiles reports whether a program is known to look at no file of a project. Libraries ask such programs about the machine.
func UsesNoFiles(program string) bool {
	return slices.Contains([]string{"true", "false", "echo", "sleep", "hostname", "uname", "nproc", "lscpu", "ldconfig", "nvidia-smi"}, program)
}
