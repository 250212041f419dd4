// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/sbatch"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/internal/text/secretvar"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// SlurmPool is a pool of Slurm whose jobs run in the submitter's own account.
type SlurmPool struct {
	Provider *volleyv1.Provider
	Scaling  *volleyv1.Scaling
	// IsNew says that it is made for this submit, and takes Loaded.SbatchOptions.
	IsNew bool
	// IsElsewhere says that this machine is not its login node, so it has no use for this folder and shell.
	IsElsewhere bool
	// MayBeCopied says that it is a named pool, and that a batch script may run in a new one with its settings.
	MayBeCopied bool
}

var shebangOptionRE = lazyregexp.New(`^#![ \t]*\S*/(\w*sh)[ \t]+(-\S+)[ \t]*\r?\n`)

// sbatchLoader gives a script that runs on Slurm what sbatch would give it.
type sbatchLoader struct {
	*loader
	pool       *SlurmPool
	script     string
	directives sbatch.Values
	// text is the script and the files that it names.
	text             string
	isWorkdirImplied bool
}

// newSbatchLoader returns nil unless the job runs such a script. It may add `workdir` to the job file.
func newSbatchLoader(ctx context.Context, l *loader) *sbatchLoader {
	spec, root, base := l.Spec, l.doc.root, l.dir
	if spec.GetBatchScript() != nil { // see planScriptOnSlurm
		return nil
	}
	key := root.get("sbatch")
	if key != nil && !new(decoder).boolean(key, "sbatch") || spec.GetMultiNode() != nil || spec.GetContainer() != nil || l.o.Register {
		return nil
	}
	if workdir := root.get("workdir"); workdir != nil {
		base = pathFrom(base, workdir.text)
	}
	s := &sbatchLoader{loader: l, script: findSlurmScript(spec, base)}
	command := strings.Join(spec.GetCommand(), " ") + spec.GetRun()
	if s.script == "" && key == nil && !sbatch.SrunCall.MatchString(command) {
		return nil
	}
	if l.o.FindSlurmPool != nil {
		s.pool = l.o.FindSlurmPool(ctx, spec.GetPlacement().GetPool())
	}
	if key != nil && l.o.Remote { // the user knows that the cluster's workers run in Slurm
		s.pool = cmp.Or(s.pool, &SlurmPool{})
	}
	if s.pool == nil {
		return nil
	}
	var err error
	if s.directives, err = sbatch.ParseDirectives(s.script); err != nil {
		s.report.unheeded = append(s.report.unheeded, "all #SBATCH lines ("+err.Error()+")")
	}
	texts := []string{command, s.script}
	for _, word := range slices.Compact(slices.Sorted(slices.Values(shellWords(command + "\n" + s.script)))) {
		if interpreter(word, "") != "" {
			texts = append(texts, string(readPrefix(pathFrom(base, word), maxScriptBytes)))
		}
	}
	s.text = strings.Join(texts, "\n")
	s.implyWorkdir()
	return s
}

func pathFrom(dir, path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(dir, path)
}

func (s *sbatchLoader) warn(f *volleyv1.Finding) {
	s.report.warn(programLocation(s.doc.root), f)
}

// implyWorkdir starts tasks where sbatch would, unless the job makes use of a directory for each task.
func (s *sbatchLoader) implyWorkdir() {
	root := s.doc.root
	needsCopy := asksForOutputs(root) || root.firstOf("workdir", "inputs", "checkpoint", "metric", "map") != nil
	if s.pool.IsElsewhere || needsCopy || strings.Contains(s.text, "results.json") {
		return
	}
	dir := "."
	if words := s.Spec.GetCommand(); s.directives["--chdir"] != "" && pathFrom(s.dir, s.directives["--chdir"]) != s.dir {
		// The script must be found from there.
		if i := slices.IndexFunc(words, func(w string) bool { return string(readPrefix(pathFrom(s.dir, w), maxScriptBytes)) == s.script }); i >= 0 {
			dir, words[i] = s.directives["--chdir"], pathFrom(sharding.EscapeTemplate(s.dir), words[i])
			root.get("command").items[i].text = words[i]
		}
	}
	at := root.firstOf("command", "run").key
	word := func(text string) *node {
		return &node{kind: kindString, src: at.src, line: at.line, col: at.col, text: text}
	}
	root.entries, s.isWorkdirImplied = append(root.entries, entry{word("workdir"), word(dir)}), true
}

// completeSpec needs the loaded inputs. It returns what a new pool takes from the script.
func (s *sbatchLoader) completeSpec(ctx context.Context, inputs []*inputItem) (options []string, maxMachines uint32) {
	spec := s.Spec
	plan := sbatch.NewPlan(sbatch.Job{
		Text: s.text, Directives: s.directives, Resources: spec.GetResources(), HasManyTasks: spec.GetSpace() != nil, IsMap: spec.GetSpace().GetMap() != nil,
		Pool: s.pool.Provider, OwnsPool: s.pool.IsNew && (s.report.late == nil || s.report.late.steps == nil),
	})
	spec.SlurmEnv, spec.Sbatch, spec.Resources = true, plan.Sbatch, plan.Resources
	spec.Sbatch.ImpliedWorkdir = s.isWorkdirImplied
	spec.Sbatch.FailsAtTimeLimit = spec.Sbatch.FailsAtTimeLimit && spec.GetCheckpoint() == nil
	if m, words := shebangOptionRE.FindStringSubmatch(s.script), spec.GetCommand(); m != nil && len(words) > 1 && filepath.Base(words[0]) == m[1] && !strings.HasPrefix(words[1], "-") {
		spec.Sbatch.ShellOption = m[2]
	}
	spec.Sbatch.Env = s.listExported()
	if name := s.directives["--job-name"]; name != "" && s.doc.root.get("name") == nil {
		spec.Sbatch.Env = append(spec.Sbatch.Env, "SLURM_JOB_NAME="+name)
	}
	if !s.pool.IsElsewhere {
		s.addSubmitterEnv(ctx, inputs)
	}
	s.tellPlan(plan)
	if s.script == "" { // only a script stands for an array of sbatch
		return plan.PoolOptions, 0
	}
	return plan.PoolOptions, plan.MaxMachines
}

// listExported returns the NAME=VALUE of --export.
func (s *sbatchLoader) listExported() (variables []string) {
	for item := range strings.SplitSeq(s.directives["--export"], ",") {
		if strings.Contains(item, "=") {
			variables = append(variables, item)
		}
	}
	return variables
}

// addSubmitterEnv sends all variables as a secret, which is no part of a result's identity. So it also records the
// loaded modules and the variables that the job reads, under names that cannot overrule a pool's setup.
func (s *sbatchLoader) addSubmitterEnv(ctx context.Context, inputs []*inputItem) {
	spec, environ := s.Spec, s.o.environ
	if environ == nil {
		environ = os.Environ()
	}
	packed, err := sbatch.PackSubmitterEnv(ctx, environ, s.directives["--export"])
	if err != nil {
		s.report.errors = append(s.report.errors, newDiagnostic(programLocation(s.doc.root), "sbatch", err.Error(), "with `sbatch: false`, or --set sbatch=false, the script runs as it does outside of Slurm"))
		return
	}
	texts := append(readProgramTexts(cachedFiles{s.o.Cache}, spec, inputs), programText{"the script", withoutCommentLines(s.script), true})
	read := []string{"LOADEDMODULES"}
	for _, variable := range findReadVariables(s.o, spec, nil, texts) { // `shellEnv` is not for batch scripts
		read = append(read, variable.name)
	}
	slices.Sort(read)
	plain, _ := splitSecrets(s.o, secretvar.IsOutsideJobIdentity, slices.Compact(read))
	for _, name := range plain {
		if value, _ := s.o.Getenv(name); value != "" {
			spec.Env = append(spec.Env, &volleyv1.EnvVar{Name: "SUBMITTED_" + name, Value: sharding.EscapeTemplate(strings.ToValidUTF8(value, "?"))})
		}
	}
	spec.Secrets = append(spec.Secrets, &volleyv1.Secret{Name: sbatch.EnvSecret, Value: packed})
}

// tellPlan says what the script cannot decide.
func (s *sbatchLoader) tellPlan(plan sbatch.Plan) {
	if dir := s.directives["--chdir"]; dir != "" && pathFrom(s.dir, dir) != s.Spec.GetWorkdir() {
		plan.Ignored = append(plan.Ignored, "--chdir")
	}
	s.report.unheeded = append(s.report.unheeded, plan.Ignored...)
	if plan.SharesJobID {
		s.warn(finding.SlurmJobIDShared.New("", "tasks in one allocation have the same SLURM_JOB_ID"))
	}
}
