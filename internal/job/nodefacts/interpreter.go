// SPDX-License-Identifier: Apache-2.0

package nodefacts

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/job/reads"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// probeProgram prints what the hook of worker/internal/taskreads reports of a task's Python.
	probeProgram = `import sys; print("\n".join([sys.version.split()[0], sys.executable] + [p for p in sys.path if p.endswith("-packages")]))`
	probeTimeout = 30 * time.Second
	// maxInterpreters bounds the Pythons that are recorded for one job on one node.
	maxInterpreters = 8
)

// toolModules are loaded by Python itself, or come with the job.
var toolModules = []string{"", "sitecustomize", "usercustomize", "apport_python_hook", "pip", "volley", "cloudpickle"}

// interpreter is a Python with its installed modules. They are named as in volleyv1.PathUse.
type interpreter struct {
	version, executable string
	// modules has the file or folder of each module, and packages the metadata folders by their site and name.
	modules, packages map[string]string
	// owners has the metadata folders by site and module. It is filled when a module is not named like its package.
	owners       map[string][]string
	isUnreadable bool
}

// ProbePython starts a Python, and returns the facts of it and of all its modules; none if it does not run.
func ProbePython(ctx context.Context, program string, flags ...string) []*volleyv1.NodeFact {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	probe := exec.CommandContext(ctx, program, append(flags, "-B", "-c", probeProgram)...)
	probe.WaitDelay = time.Second
	out, err := probe.Output()
	if err != nil {
		return nil
	}
	py := readInterpreter(string(out))
	facts := []*volleyv1.NodeFact{py.describeVersion()}
	for _, name := range slices.Sorted(maps.Keys(py.modules)) {
		if f := py.describeModule(ctx, name); f != nil {
			facts = append(facts, f)
		}
	}
	return facts
}

// readInterpreter takes the output of probeProgram, and lists the folders in it.
func readInterpreter(description string) *interpreter {
	lines := append(strings.Split(strings.ToValidUTF8(description, "?"), "\n"), "")
	py := &interpreter{version: lines[0], executable: lines[1], modules: map[string]string{}, packages: map[string]string{}}
	for _, site := range slices.Backward(lines[2:]) { // the first one wins
		entries, err := os.ReadDir(site)
		py.isUnreadable = py.isUnreadable || errors.Is(err, fs.ErrPermission)
		for _, e := range entries {
			entry := strings.ToValidUTF8(e.Name(), "?")
			name, _, _ := strings.Cut(strings.ToLower(entry), "-")
			switch filepath.Ext(entry) {
			case ".dist-info", ".egg-info":
				py.packages[filepath.Join(site, name)] = filepath.Join(site, entry)
			case "", ".py", ".so":
				if module := reads.ModuleOf(entry); entry[0] != '_' && !slices.Contains(toolModules, module) {
					py.modules[module] = filepath.Join(site, entry)
				}
			}
		}
	}
	return py
}

func (py *interpreter) describeVersion() *volleyv1.NodeFact {
	numbers := strings.Split(py.version, ".")
	return &volleyv1.NodeFact{Kind: Python, Name: py.executable, Value: strings.Join(numbers[:min(len(numbers), 2)], "."), Text: py.version}
}

// describeModule returns nil if the module is not installed.
func (py *interpreter) describeModule(ctx context.Context, name string) *volleyv1.NodeFact {
	path := py.modules[name]
	if path == "" {
		return nil
	}
	var versions, texts []string
	for _, folder := range py.findPackages(filepath.Join(filepath.Dir(path), name)) {
		words := strings.Split(strings.TrimSuffix(filepath.Base(folder), filepath.Ext(folder)), "-") // as in six-1.16.0-py3.11.egg-info
		if len(words) > 1 {
			versions, texts = append(versions, words[1]), append(texts, words[0]+" "+words[1])
		}
	}
	if len(versions) > 0 {
		return &volleyv1.NodeFact{Kind: Module, Name: name, Value: strings.Join(versions, " "), Text: strings.Join(texts[:min(len(texts), 3)], " and ")}
	}
	files, _ := observePath(ctx, path, func(string, fs.FileInfo) bool { return false })
	if files.GetValue() == "" {
		return nil
	}
	return &volleyv1.NodeFact{Kind: Module, Name: name, Value: files.GetValue(), Text: files.GetText() + " of " + name}
}

// findPackages returns the metadata folders of the packages that have installed SITE/MODULE.
func (py *interpreter) findPackages(module string) []string {
	if folder, ok := py.packages[module]; ok {
		return []string{folder}
	}
	if py.owners == nil {
		py.owners = map[string][]string{}
		for _, name := range slices.Sorted(maps.Keys(py.packages)) {
			py.addOwner(py.packages[name])
		}
	}
	return py.owners[module]
}

func (py *interpreter) addOwner(folder string) {
	list, err := readHead(filepath.Join(folder, "top_level.txt"), maxReadBytes)
	if err != nil {
		list, _ = readHead(filepath.Join(folder, "RECORD"), maxReadBytes) // without either, modules count by their files
	}
	seen := map[string]bool{}
	for line := range strings.Lines(string(list)) {
		top, _, _ := strings.Cut(strings.TrimSpace(line), "/")
		if !seen[reads.ModuleOf(top)] {
			module := filepath.Join(filepath.Dir(folder), reads.ModuleOf(top))
			seen[reads.ModuleOf(top)], py.owners[module] = true, append(py.owners[module], folder)
		}
	}
}
