// SPDX-License-Identifier: Apache-2.0

package image

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// apptainerOwnScripts are in every image of Apptainer, and serve its runtime
// (Apptainer 1.3, internal/pkg/build/sources/base_environment.go).
var apptainerOwnScripts = []string{"01-base.sh", "94-appsbase.sh", "95-apps.sh", "99-base.sh", "99-runtimevars.sh"}

// rootEnv collects the ENV that other runtimes keep in files of a root directory. It executes nothing.
type rootEnv struct {
	values   map[string]string
	ofJob    map[string]*string // see Local.ForJob
	warnings []*volleyv1.Finding
}

// envFile is a file of a root directory that sets variables.
type envFile struct {
	Name string
	Text []byte
}

// readEnvFiles returns the files in the order in which they apply.
func readEnvFiles(f *files) (found []envFile, _ error) {
	sources := []string{"ch/environment"} // Charliecloud 0.30, lib/build.py
	// Elsewhere /etc/environment is for logins. enroot 3.4 writes it together with this /etc/rc (src/docker.sh).
	if rc, _ := f.read("etc/rc"); bytes.Contains(rc, []byte("&& unset OLDPWD")) {
		sources = append(sources, "etc/environment")
	}
	scripts := slices.DeleteFunc(slices.Clone(f.names), func(name string) bool {
		return path.Dir(name) != ".singularity.d/env" || path.Ext(name) != ".sh" || slices.Contains(apptainerOwnScripts, path.Base(name))
	})
	slices.Sort(scripts)
	for _, name := range append(sources, slices.Compact(scripts)...) {
		text, err := f.read(name)
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return nil, fmt.Errorf("read the variables in /%s: %w", name, err)
		default:
			found = append(found, envFile{name, text})
		}
	}
	return found, nil
}

// evaluateEnvFiles returns NAME=VALUE, sorted, and warnings of what Volley cannot read or has to guess.
func evaluateEnvFiles(files []envFile, ofJob map[string]*string) (env []string, warnings []*volleyv1.Finding) {
	e := &rootEnv{ofJob: ofJob, values: map[string]string{"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}}
	for _, f := range files {
		if path.Ext(f.Name) == ".sh" {
			e.warn(f.Name, e.readScript(f.Text))
		} else {
			e.warn(f.Name, e.readLines(f.Text))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(e.values)) {
		env = append(env, name+"="+e.values[name])
	}
	return env, e.warnings
}

// lookUp returns the value of a variable so far. The job's wins.
func (e *rootEnv) lookUp(name string) string {
	if value := e.ofJob[name]; value != nil {
		return *value
	}
	return e.values[name]
}

func (e *rootEnv) warn(file string, skipped []string) {
	if len(skipped) > 0 {
		message := fmt.Sprintf("only plain assignments in the image's /%s are read, not %.100q", file, strings.Join(skipped, "; "))
		e.warnings = append(e.warnings, finding.ImageVariablesGuessed.NewWithRemedy("/"+file, message, "put what tasks need of it into `env` or `run`"))
	}
}

// readLines reads NAME=VALUE, without quoting. It returns the other lines.
func (e *rootEnv) readLines(text []byte) (skipped []string) {
	for line := range strings.SplitSeq(string(text), "\n") {
		if name, value, ok := strings.Cut(line, "="); ok && name != "" && !strings.ContainsAny(name, " \t#") {
			e.values[name] = value
		} else if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			skipped = append(skipped, line)
		}
	}
	return skipped
}

// readScript reads the assignments of a shell script, and returns its other statements. Apptainer 1.3 writes
// ENV as export X="${X:-"value"}" (internal/pkg/build/sources/conveyorPacker_oci.go), and %environment as it is.
func (e *rootEnv) readScript(text []byte) (skipped []string) {
	script, err := syntax.NewParser().Parse(bytes.NewReader(text), "")
	if err != nil {
		return []string{err.Error()}
	}
	for _, s := range script.Stmts {
		var assignments []*syntax.Assign
		if call, ok := s.Cmd.(*syntax.CallExpr); ok && len(call.Args) == 0 {
			assignments = call.Assigns
		} else if decl, ok := s.Cmd.(*syntax.DeclClause); ok && decl.Variant.Value == "export" {
			assignments = decl.Args
		}
		if len(assignments) == 0 || !e.assign(assignments) {
			skipped = append(skipped, strings.TrimSuffix(string(text[s.Pos().Offset():s.End().Offset()]), ";"))
		}
	}
	return skipped
}

// assign reports whether it could make all assignments.
func (e *rootEnv) assign(assignments []*syntax.Assign) bool {
	config := &expand.Config{Env: expand.FuncEnviron(e.lookUp)}
	for _, a := range assignments {
		if a.Name == nil || a.Append || a.Index != nil || a.Array != nil {
			return false
		}
		if a.Naked || e.ofJob[a.Name.Value] != nil { // export NAME, or the job replaces it
			continue
		}
		value := ""
		if a.Value != nil {
			guessed, isKnown := e.inspectValue(a.Value, a.Name.Value)
			if !isKnown {
				return false
			}
			var err error
			if value, err = expand.Literal(config, a.Value); err != nil {
				return false
			}
			if _, isOfJob := e.ofJob[a.Name.Value]; guessed != "" && !isOfJob {
				message := fmt.Sprintf("%s is %.100q for all tasks: the image makes it of $%s, which is not known before they start", a.Name.Value, value, guessed)
				e.warnings = append(e.warnings, finding.ImageVariablesGuessed.NewWithRemedy(a.Name.Value, message, "set "+a.Name.Value+" in `env`"))
			}
		}
		e.values[a.Name.Value] = value
	}
	return true
}

// inspectValue reports whether the value for a variable needs no command, and no variable of the running task, such as HOME.
// guessed names such a variable that has a default.
func (e *rootEnv) inspectValue(value *syntax.Word, variable string) (guessed string, known bool) {
	known = true
	syntax.Walk(value, func(n syntax.Node) bool {
		switch n := n.(type) {
		case *syntax.CmdSubst, *syntax.ProcSubst, *syntax.ArithmExp:
			known = false
		case *syntax.Word:
			for _, part := range n.Parts {
				if unquoted, ok := part.(*syntax.Lit); ok && strings.ContainsAny(unquoted.Value, `~\`) {
					known = false
				}
			}
		case *syntax.ParamExp:
			_, isSet := e.values[n.Param.Value]
			if fixed, isOfJob := e.ofJob[n.Param.Value]; fixed == nil && (isOfJob || !isSet) && n.Param.Value != variable {
				guessed, known = n.Param.Value, known && (isSet || n.Exp != nil)
			}
		}
		return known
	})
	return guessed, known
}
